package hostaccess

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/auth"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// sample is what a job file adds to, or changes in, an unprivileged container.
type sample struct {
	job, group, network, task string
	mode, driver, config      string
}

func (s sample) parse(t *testing.T) *state.Job {
	t.Helper()
	text := fmt.Sprintf(`job "web" {
		%s
		group "main" {
			%s
			network {
				mode = %q
				%s
			}
			task "main" {
				driver = %q
				config {
					%s
				}
				%s
			}
		}
	}`, s.job, s.group, cmp.Or(s.mode, "bridge"), s.network, cmp.Or(s.driver, "docker"),
		cmp.Or(s.config, `image = "web:1"`), s.task)

	job, diagnostics := jobspecs.Parse(jobspecs.Source{Data: []byte(text)}, jobspecs.Inputs{})
	if job == nil {
		t.Fatalf("%s\n%s", text, diagnostics.Error())
	}
	return job
}

// privilegedSamples has a use of each field that may need host access. It stands for the fields inside it too.
func privilegedSamples() map[string]sample {
	const forwardAuth = `["traefik.http.middlewares.m.forwardauth.address=http://auth"]`
	const csi = "type = \"csi\"\nsource = \"data\"\naccess_mode = \"single-node-writer\"\n" +
		"attachment_mode = \"file-system\"\n"

	return map[string]sample{
		"job.id":       {job: `id = "admin"`}, // a policy is attached to it
		"job.priority": {job: "priority = 51"},

		"task.driver": {driver: "exec", config: `command = "/bin/true"`},
		"config":      {config: "image = \"web:1\"\nprivileged = true"}, // package taskconfig tests each key
		"artifact":    {task: `artifact { source = "https://example.test/a" }`},
		"csi_plugin":  {task: "csi_plugin {\nid = \"p\"\ntype = \"controller\"\n}"},

		"network.mode":         {mode: "host"},
		"network.port.static":  {network: `port "ssh" { static = 22 }`},
		"service.ingress.port": {group: "service {\nport = \"22\"\ningress { port = 22 }\n}"},
		"service.tags":         {group: "service {\nport = \"80\"\ntags = " + forwardAuth + "\n}"},
		"service.canary_tags":  {group: "service {\nport = \"80\"\ncanary_tags = " + forwardAuth + "\n}"},

		"volume.source": {group: `volume "v" { source = "certs" }`}, // a host volume
		"volume.mount_options.mount_flags": {
			group: "volume \"v\" {\n" + csi + "mount_options { mount_flags = [\"suid\"] }\n}",
		},
	}
}

// harmlessFields returns the paths in testdata/harmless.txt.
func harmlessFields(t *testing.T) map[string]bool {
	text, err := os.ReadFile("testdata/harmless.txt")
	if err != nil {
		t.Fatal(err)
	}

	paths := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		block, names, _ := strings.Cut(line, ":")
		for name := range strings.FieldsSeq(names) {
			paths[strings.TrimPrefix(block+"."+name, ".")] = true
		}
	}
	return paths
}

// TestEveryFieldIsClassified keeps a new field from giving access to the nodes unnoticed.
func TestEveryFieldIsClassified(t *testing.T) {
	snap := st.New(t, offersCerts, st.Row(&state.ACLPolicy{
		Name: "admin", Node: state.AccessWrite, JobACL: &state.JobACL{Namespace: "default", JobID: "admin"},
	})).Snapshot()
	uses := func(s sample) []string { return NewUses(snap, developer(), s.parse(t)) }
	if got := uses(sample{}); len(got) > 0 {
		t.Fatalf("a plain container uses %q", got)
	}

	harmless, samples := harmlessFields(t), privilegedSamples()
	for path, s := range samples {
		if got := uses(s); len(got) == 0 {
			t.Errorf("the sample of %s needs no host access", path)
		}
	}

	known := map[string]bool{}
	for _, f := range jobspecs.Fields() {
		known[f.Path] = true
		block, _, _ := strings.Cut(f.Path, ".")
		_, hasSample := samples[f.Path]
		_, blockHasSample := samples[block]

		switch privileged := hasSample || blockHasSample; {
		case f.Status != jobspecs.Works: // it does not reach the cluster
		case privileged == harmless[f.Path]:
			t.Errorf("%s must be either in testdata/harmless.txt, or in privilegedSamples and found by Uses", f.Path)
		}
	}

	for path := range harmless {
		if !known[path] {
			t.Errorf("testdata/harmless.txt lists %s, which is not a field", path)
		}
	}
	for path := range samples {
		if !known[path] {
			t.Errorf("privilegedSamples lists %s, which is not a field", path)
		}
	}
}

func developer() *auth.Rights {
	return auth.RightsOf(auth.Policy(state.NewStore().Snapshot(), "developer"))
}

func offersCerts(c *st.Cluster) {
	c.Node("a").HostVolumes = map[string]state.HostVolume{state.BareVolumeKey("certs"): {Path: "/etc/ssl"}}
}
