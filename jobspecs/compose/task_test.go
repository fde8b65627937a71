package compose

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobcheck"
	"github.com/drover-io/drover/state"
)

// parseChecked parses a converted job, and checks the options of its containers.
func parseChecked(t *testing.T, dir string, r *Result) *state.Job {
	t.Helper()
	in := jobspecs.Inputs{BaseDir: dir, Check: jobcheck.Check}
	for name, value := range r.Vars {
		in.Vars = append(in.Vars, name+"="+value)
	}

	job, diags := jobspecs.Parse(jobspecs.Source{Name: "job.nomad.hcl", Data: r.Job}, in)
	if diags.HasErrors() {
		t.Fatalf("%v\n%s", diags, r.Job)
	}
	return job
}

// jobWithKeys returns the job for a service with the given keys, and the agent configuration that it needs.
func jobWithKeys(t *testing.T, keys string) (*state.Job, string) {
	t.Helper()
	dir := t.TempDir()
	text := "services:\n  a: {image: x, " + keys + "}\n"
	r, err := Convert(t.Context(), Input{
		Dir: dir, JobDir: dir, Environ: []string{"DB_PASSWORD=hunter2"}, Files: []Source{{"compose.yml", []byte(text)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return parseChecked(t, dir, r), string(r.Agent)
}

func TestOptionsMeanWhatTheyMeanInDocker(t *testing.T) {
	for keys, wants := range map[string][]string{
		``: {
			`"KillTimeout":10000000000`, `"docker_defaults":true`, `"security_opt":["no-new-privileges=false"]`,
			`"ExpandEnv":false`, `"mount_task_dirs":false`,
		},
		`security_opt: ["no-new-privileges:true"]`:              {`"security_opt":["no-new-privileges=true"]`},
		`stop_grace_period: 2m`:                                 {`"KillTimeout":120000000000`},
		`stop_signal: "3"`:                                      {`"SIGQUIT"`},
		`stop_signal: "37"`:                                     {`"SIGRTMIN+3"`},
		`stop_signal: sigint`:                                   {`"SIGINT"`},
		`platform: linux/x86_64`:                                {`"amd64"`},
		`command: ["$${NOMAD_DC}", "$${HOME}"]`:                 {`"$${NOMAD_DC}"`, `"${HOME}"`},
		`environment: {A: "$${meta.x}", B: "$$${DB_PASSWORD}"}`: {`"$${meta.x}"`, `"${U+0024}hunter2"`},

		`security_opt: ["no-new-privileges:1"]`: {`["no-new-privileges=true"]`},
		`sysctls: {net/ipv4/ip_forward: 1}`:     {`"net.ipv4.ip_forward":"1"`},
		`entrypoint: []`:                        {`"entrypoint":[]`},
		`command: ["", x]`:                      {`"args":["","x"]`},

		`logging: {options: {max-size: 100m}}`:              {`"MaxFiles":1,"MaxFileSizeMB":100`, `"SizeMB":0`},
		`logging: {options: {max-size: 1g, max-file: "3"}}`: {`"MaxFiles":3,"MaxFileSizeMB":99`, `"SizeMB":0`},

		`tmpfs: "/x:exec,uid=1,gid=2,mode=750,size=64k"`: {`{"exec":true,"gid":2,"mode":"0750","size":65536,"uid":1}`},
	} {
		job, agent := jobWithKeys(t, keys)
		group, err := json.Marshal(job.TaskGroups[0])
		if err != nil {
			t.Fatal(err)
		}

		for _, want := range wants {
			if !strings.Contains(string(group)+agent, want) {
				t.Errorf("%s: no %s in\n%s\n%s", keys, want, group, agent)
			}
		}
	}
}

func TestLimitsAndReservations(t *testing.T) {
	restricted := &state.Namespace{Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}
	withQuota := &state.Namespace{Quota: "team"}

	for _, c := range []struct {
		keys      string
		want      string // reserved memory, memory_hard_limit, reserved millicores, cpu_cfs_quota
		fitsQuota bool
	}{
		{"", "10 -1 0 <nil>", false},
		{"mem_reservation: 64m", "64 -1 0 <nil>", false},
		{"mem_reservation: 64m, mem_limit: 1g", "64 1024 0 <nil>", false},
		{"mem_reservation: 6m, mem_limit: 8m", "10 <nil> 0 <nil>", true},
		{"mem_limit: 1g, cpus: 1.5", "10 1024 0 150000", false},
		{"deploy: {resources: {limits: {cpus: 2}, reservations: {cpus: 0.25}}}", "10 -1 250 200000", false},
	} {
		job, agent := jobWithKeys(t, c.keys)
		task := job.TaskGroups[0].Tasks[0]
		got := fmt.Sprint(task.Resources.MemoryMB, task.Config["memory_hard_limit"], task.Resources.MilliCores,
			task.Config["cpu_cfs_quota"])
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.keys, got, c.want)
		}

		if refused := restricted.Refuses(job); refused != nil || agent != "" {
			t.Errorf("%s: the job needs privileges: %v %s", c.keys, refused, agent)
		}
		if refused := withQuota.Refuses(job); (refused == nil) != c.fitsQuota {
			t.Errorf("%s: a namespace with a quota refuses %q", c.keys, refused)
		}
	}
}
