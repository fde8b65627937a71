package state

import "testing"

func TestDockerOptionsNeedLevel6(t *testing.T) {
	tmpfs := func(option string) map[string]any {
		return map[string]any{"mount": []any{map[string]any{"tmpfs_options": []any{map[string]any{option: 1.0}}}}}
	}

	for want, config := range map[string]map[string]any{
		"docker_defaults":   {"docker_defaults": true},
		"domainname":        {"domainname": "example.com"},
		"cpu_cfs_quota":     {"cpu_cfs_quota": 1000.0},
		"tmpfs_options.uid": tmpfs("uid"),
		"tmpfs_options.gid": tmpfs("gid"),
		"":                  tmpfs("size"),

		"healthcheck_inherit":  {"healthcheck_inherit": []any{"retries"}},
		"healthcheck_optional": {"healthcheck_optional": true},
	} {
		j := &Job{TaskGroups: []TaskGroup{{Tasks: []Task{{Config: config}}}}}
		if got := j.TaskGroups[0].DockerFeature(); got != want || j.needsLevel6() != (want != "") {
			t.Errorf("%v: the feature is %q, and needsLevel6 is %t", config, got, j.needsLevel6())
		}
	}
}
