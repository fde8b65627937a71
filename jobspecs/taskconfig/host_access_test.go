package taskconfig

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestEveryOptionIsClassified keeps a new key from giving access to the nodes unnoticed. Package auth/hostaccess does
// the same for the fields of a job file.
func TestEveryOptionIsClassified(t *testing.T) {
	harmless := strings.Fields(`command args entrypoint work_dir labels init docker_defaults force_pull
		image_pull_timeout auth auth_soft_fail healthcheck_inherit healthcheck_optional shm_size readonly_rootfs
		mount_task_dirs ports port_map hostname node_timezone domainname extra_hosts dns_servers dns_search_domains
		dns_options cap_drop group_add userns_mode sysctl cpu_hard_limit cpu_cfs_quota cpu_cfs_period memory_hard_limit
		oom_score_adj tty interactive logging`)
	const bind = `[{"type": "bind", "source": "/etc", "target": "/x"}]`
	privileged := map[string]string{
		"image": `"file:///root/image.tar"`, "volumes": `["/etc:/x"]`, "mount": bind, "mounts": bind,
		"devices": `[{"host_path": "/dev/null"}]`, "network_mode": `"host"`, "privileged": `true`,
		"cap_add": `["net_raw"]`, "security_opt": `["seccomp=unconfined"]`, "pid_mode": `"host"`, "ipc_mode": `"host"`,
		"uts_mode": `"host"`, "cgroupns": `"host"`, "pids_limit": `100000`, "ulimit": `{"rtprio": "99"}`,
	}

	needsHostAccess := func(key, value string) bool {
		task := state.Task{Driver: "docker", Config: parseConfig(t, fmt.Sprintf(`{%q: %s}`, key, value))}
		group := state.TaskGroup{Networks: []state.Network{{Mode: state.NetworkBridge}}, Tasks: []state.Task{task}}
		limits := state.Namespace{Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}
		return len(limits.Refuses(&state.Job{TaskGroups: []state.TaskGroup{group}})) > 0
	}
	if needsHostAccess("image", `"web:1"`) {
		t.Fatal("a plain container needs host access")
	}

	for _, e := range optionTable() {
		switch value, listed := privileged[e.key]; {
		case listed == slices.Contains(harmless, e.key):
			t.Errorf("%s must be listed either as harmless or as privileged", e.key)
		case listed && !needsHostAccess(e.key, value):
			t.Errorf("%s = %s needs no host access; add it to state/namespace_host_access.go", e.key, value)
		case !listed && e.nodeSetting != "":
			t.Errorf("%s needs a node's consent, so it is not harmless", e.key)
		}
	}
}
