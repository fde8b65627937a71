package taskconfig

import (
	goflag "flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = goflag.Bool("rewrite", false, "write docs/reference/container-options.md anew")

const containersHead = `# Container options

Keys of the ` + "`config`" + ` block of a task that runs in a container; [containers and images](../containers.md) explains them. Every text may
hold ` + "`${…}`" + `, which is filled in on the node. Keys with a *node's setting* work only on nodes that
[allow them](../containers.md#what-a-node-must-allow).
`

const containersTail = `
## Refused keys

These are errors that say what to write instead:

%s
These change nothing, and are a warning:

%s`

// containersPage is docs/reference/container-options.md, by the tables.
func containersPage() string {
	var b strings.Builder
	b.WriteString(containersHead)
	for _, part := range []struct {
		title   string
		entries []optionEntry
	}{{"The program", programOptions()}, {"The image", imageOptions()}, {"Files and devices", fileOptions()},
		{"Network and names", networkOptions()},
		{"Rights", rightOptions()}, {"Limits", limitOptions()}, {"Terminal and output", terminalOptions()}} {
		fmt.Fprintf(&b, "\n## %s\n\n| key | takes | when not given | meaning | node's setting "+
			"|\n|---|---|---|---|---|\n", part.title)
		for _, e := range part.entries {
			needs := ""
			if e.needs != "" {
				needs = "`" + e.needs + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", e.key, e.takes, e.preset, strings.ReplaceAll(e.meaning,
				"|", `\|`), needs)
		}
		b.WriteString("\n```hcl\n")
		for _, e := range part.entries {
			b.WriteString(e.example + "\n")
		}
		b.WriteString("```\n")
	}
	var refused, ignored strings.Builder
	for _, r := range refusedOptions() {
		to := &refused
		if r.harmless {
			to = &ignored
		}
		fmt.Fprintf(to, "- `%s`: %s.\n", r.key, strings.ReplaceAll(r.why, "|", `\|`))
	}
	fmt.Fprintf(&b, containersTail, refused.String(), ignored.String())
	return b.String()
}

// TestContainersPage keeps docs/reference/container-options.md equal to the table of keys.
func TestContainersPage(t *testing.T) {
	const path = "../../../../docs/reference/container-options.md"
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
		t.Errorf("%s is stale: go test ./runtime/containerd/internal/taskconfig -run ContainersPage -rewrite", path)
	}
}

// TestWhatNodesMustAllow holds the page's last column against the nodes' policy, both ways.
func TestWhatNodesMustAllow(t *testing.T) {
	asks := map[string]string{ // for what a node does not allow by itself
		"privileged": `true`, "cap_add": `["net_raw"]`, "devices": `[{"host_path": "/dev/null"}]`,
		"security_opt": `["seccomp=unconfined"]`,
		"volumes":      `["/etc:/x"]`, "mount": `[{"type": "bind", "source": "/etc", "target": "/x"}]`,
		"mounts": `[{"type": "bind", "source": "/etc", "target": "/x"}]`, "pid_mode": `"host"`, "ipc_mode": `"host"`,
		"uts_mode": `"host"`, "cgroupns": `"host"`,
	}
	for _, e := range optionTable() {
		if (e.needs != "") != (asks[e.key] != "") {
			t.Errorf("%s needs %q, and this test asks for %q", e.key, e.needs, asks[e.key])
			continue
		}
		if e.needs == "" {
			continue
		}
		o, err := Decode(parseConfig(t, fmt.Sprintf(`{"image": "x", %q: %s}`, e.key, asks[e.key])))
		if err != nil {
			t.Fatal(err)
		}
		if err := (Policy{}).Check(o); err == nil || !strings.Contains(err.Error(), "config."+e.key+":") ||
			!strings.Contains(err.Error(), e.needs) {
			t.Errorf("%s: %v, want it to name %s", e.key, err, e.needs)
		}
	}
}
