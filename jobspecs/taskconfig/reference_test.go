package taskconfig

import (
	goflag "flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = goflag.Bool("rewrite", false, "regenerate docs/reference/container-options.md")

const containersHead = `# Container options

This page lists the keys of the ` + "`config`" + ` block of a container task. [Containers and images](../jobs/containers.md) shows
how to use them. Any string may contain ` + "`${…}`" + ` expressions, which are resolved on the node. If a key has a
*node setting*, some or all of its values work only on nodes that enable that setting in the
` + "`drivers { containerd { … } }`" + ` block of the agent's configuration.
`

const containersTail = `
## Unsupported keys

Nomad's Docker and Podman drivers have some keys that Drover does not implement. They are accepted without a message if their value
is empty, zero or false. With any other value, these keys are an error:

%s
These keys are ignored with a warning:

%s
Any other key is an error.

## Translated options

These options are replaced by their equivalents when a job is parsed, so ` + "`drover job inspect`" + ` shows the result.

| Written | Result |
|---|---|
| Podman's working_dir, tmpfs, apparmor_profile, and devices as strings | work_dir, mounts, security_opt, devices |
| runtime runc or crun, volume_driver local, userns host | Removed: they are the defaults |
| runtime nvidia | Removed with a warning; request a [device](../jobs/placement.md#gpus-and-other-devices) |
| A volume of the local driver with the option bind | A bind mount |
| network_mode that names a Docker network | bridge, with a warning |
| network_mode that names another task of the group, or its container | The network of that task |
| A net.* sysctl in a host-mode group | network_mode bridge, unless it is set |
| host-gateway in extra_hosts | The node's address |
`

// containersPage generates docs/reference/container-options.md from the option tables.
func containersPage() string {
	var b strings.Builder
	b.WriteString(containersHead)
	for _, part := range []struct {
		title   string
		entries []optionEntry
	}{{"Process", programOptions()}, {"Image", imageOptions()}, {"Files and devices", fileOptions()},
		{"Network and DNS", networkOptions()},
		{"Privileges", privilegeOptions()}, {"Limits", limitOptions()}, {"Terminal and output", terminalOptions()}} {
		fmt.Fprintf(&b, "\n## %s\n\n| Key | Type | Default | Description | Node setting |\n|---|---|---|---|---|\n",
			part.title)
		for _, e := range part.entries {
			setting := ""
			if e.nodeSetting != "" {
				setting = "`" + e.nodeSetting + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", e.key, e.valueType, e.defaultValue,
				strings.ReplaceAll(e.description,
					"|", `\|`), setting)
		}
		b.WriteString("\n```hcl\n")
		for _, e := range part.entries {
			b.WriteString(e.example + "\n")
		}
		b.WriteString("```\n")
	}
	var refused, ignored strings.Builder
	for _, r := range unsupportedOptions() {
		to := &refused
		if r.harmless {
			to = &ignored
		}
		fmt.Fprintf(to, "- `%s`: %s.\n", r.key, strings.ReplaceAll(r.reason, "|", `\|`))
	}
	fmt.Fprintf(&b, containersTail, refused.String(), ignored.String())
	return b.String()
}

// TestContainersPage checks that docs/reference/container-options.md matches the option tables.
func TestContainersPage(t *testing.T) {
	const path = "../../docs/reference/container-options.md"
	if *rewrite {
		if err := os.WriteFile(path, []byte(containersPage()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != containersPage() {
		t.Errorf("%s is stale: go test ./jobspecs/taskconfig -run ContainersPage -rewrite", path)
	}
}

// TestNodeSettingsMatchPolicy checks that the policy rejects exactly the keys for which the page lists a node setting.
func TestNodeSettingsMatchPolicy(t *testing.T) {
	restricted := map[string]string{ // values that the default policy rejects
		"privileged": `true`, "cap_add": `["net_raw"]`, "devices": `[{"host_path": "/dev/null"}]`,
		"security_opt": `["seccomp=unconfined"]`,
		"volumes":      `["/etc:/x"]`, "mount": `[{"type": "bind", "source": "/etc", "target": "/x"}]`,
		"mounts": `[{"type": "bind", "source": "/etc", "target": "/x"}]`, "pid_mode": `"host"`, "ipc_mode": `"host"`,
		"uts_mode": `"host"`, "cgroupns": `"host"`,
	}
	for _, e := range optionTable() {
		if (e.nodeSetting != "") != (restricted[e.key] != "") {
			t.Errorf("%s has the node setting %q, but this test's restricted value is %q", e.key, e.nodeSetting,
				restricted[e.key])
			continue
		}
		if e.nodeSetting == "" {
			continue
		}
		o, err := Decode(parseConfig(t, fmt.Sprintf(`{"image": "x", %q: %s}`, e.key, restricted[e.key])))
		if err != nil {
			t.Fatal(err)
		}
		if err := (Policy{}).Check(o); err == nil || !strings.Contains(err.Error(), "config."+e.key+":") ||
			!strings.Contains(err.Error(), e.nodeSetting) {
			t.Errorf("%s: %v, want it to name %s", e.key, err, e.nodeSetting)
		}
	}
}

// TestUnsupportedKeys checks the page's statements about the keys that the driver does not implement.
func TestUnsupportedKeys(t *testing.T) {
	for _, u := range unsupportedOptions() {
		for _, zero := range []any{"", false, 0.0, []any{}, map[string]any{}} {
			problems, warnings := CheckConfig(map[string]any{"image": "x", u.key: zero}, nil, false)
			if len(problems) > 0 || len(warnings) > 0 {
				t.Errorf("%s = %#v: got problems %v and warnings %v, want none", u.key, zero, problems, warnings)
			}
		}
		wantProblems, wantWarnings := 1, 0
		if u.harmless {
			wantProblems, wantWarnings = 0, 1
		}
		problems, warnings := CheckConfig(map[string]any{"image": "x", u.key: "x"}, nil, false)
		if len(problems) != wantProblems || len(warnings) != wantWarnings {
			t.Errorf("%s: got problems %v and warnings %v, want %d and %d", u.key, problems, warnings, wantProblems,
				wantWarnings)
		}
	}
}
