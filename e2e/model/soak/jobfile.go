package soak

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"text/template"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// sharedBlocks holds the blocks that the job files have in common. A broken release has short deadlines, so that it
// fails within a round. A good release has deadlines that outlast any fault.
const sharedBlocks = `
[[define "service"]]
count = [[.Count]]
network {
  mode = "[[if .Bridge]]bridge[[else]]host[[end]]"
  port "http" { [[if .Bridge]]to = [[.Port]][[end]] }
}
update {
  max_parallel      = [[.MaxParallel]]
  canary            = [[if .Canary]]1[[else]]0[[end]]
  auto_revert       = true
  min_healthy_time  = "1s"
  healthy_deadline  = "[[if .Broken]]4s[[else]]15m[[end]]"
  progress_deadline = "[[if .Broken]]6s[[else]]20m[[end]]"
}
migrate {
  max_parallel     = [[.MaxParallel]]
  min_healthy_time = "1s"
}
reschedule {
  delay          = "5s"
  delay_function = "constant"
  unlimited      = true
}
service {
  [[if and .Regions (eq .ID "web")]]
  name = "web"
  [[template "regions" .]]
  [[else]]
  name = "${NOMAD_JOB_NAME}"
  [[end]]
  port = "http"
  task = "main"
  tags = [
    "[[.Tag]]",
    "alloc=${NOMAD_ALLOC_ID}",
    [[- range .Tags]]
    [[printf "%q" .]],
    [[- end]]
    [[- if .Host]][[range .EntryPoints]]
    "traefik.http.routers.[[.]].rule=Host(\"[[.]].[[$.Host]]\")",
    "traefik.http.routers.[[.]].entrypoints=[[.]]",
    [[- end]][[range .Middlewares]]
    "traefik.http.routers.[[.]].rule=Host(\"[[.]].[[$.Host]]\")",
    "traefik.http.routers.[[.]].middlewares=[[.]]@file",
    [[- end]][[end]]
  ]
  [[if .Host]]ingress { hosts = ["[[.Host]]"] }[[end]]
  check {
    type     = "http"
    path     = "/health?[[.Check]]"
    interval = "3s"
    timeout  = "3s"
  }
  check {
    type     = "tcp"
    interval = "10s"
    timeout  = "5s"
  }
}
[[end]]

[[define "regions"]]
failover = [ [[range .Regions]]"[[.]]", [[end]] ]
export   = [ [[range .Regions]]"[[.]]", [[end]] ]
[[end]]

[[define "task"]]
kill_timeout = "2s"
restart {
  attempts = 3
  interval = "30s"
  delay    = "1s"
  mode     = "fail"
}
resources {
  cpu    = 20 + 5 * [[.Size]]
  memory = 64 + 8 * [[.Size]]
}
[[end]]

[[define "server"]]
ROLE    = "server"
RELEASE = "[[.Release]]"
BROKEN  = "[[.Broken]]"
[[end]]

[[define "secret"]]
template {
  destination = "secrets/env"
  data        = "{{ with nomadVar \"` + secretPath + `\" }}SECRET={{ .value }}{{ end }}"
  env         = true
  splay       = "0s"
}
[[end]]`

// maxParallel is the disruption budget of every service.
const maxParallel = 1

// spec holds the settings that differ between the versions of a job, apart from its count.
type spec struct {
	Release int    // a change replaces the allocations
	Broken  string // value of the workload's BROKEN variable
	Canary  bool
	Tag     int // service tag; updated in place
	Check   int // part of the check's path; a change replaces the allocations
	Size    int // 0 to 2; selects CPU and memory, which are resized in place
}

// render returns a version of a job.
func (m *model) render(j *job, s spec, count int) (*state.Job, error) {
	text := fmt.Sprintf("%s\njob %q {\nnamespace = %q\n%s\n}\n", sharedBlocks, j.id, j.namespace, j.file)
	t, err := template.New(j.id).Delims("[[", "]]").Parse(text)
	if err != nil {
		return nil, err
	}
	var regions []string
	if m.Peer != nil {
		regions = regionNames()
	}
	var file bytes.Buffer
	plugin, _ := m.cluster.CSIPlugin()
	if err := t.Execute(&file, map[string]any{
		"ID": j.id, "Host": j.host, "Count": count, "Port": ServicePort, "MaxParallel": maxParallel,
		"Plugin": plugin, "SomeNode": m.nodes[s.Release%len(m.nodes)].name,
		"Middlewares": []string{OpenMiddleware, ClosedMiddleware},
		"Release":     s.Release, "Broken": s.Broken, "Canary": s.Canary, "Tag": s.Tag, "Check": s.Check,
		"Size": s.Size, "Tags": j.tags, "Regions": regions, "Interval": m.Seed%2 == 1,
		"Bridge": m.kernel != nil, "Container": m.cluster.Driver(true), "Native": m.cluster.Driver(false),
		"EntryPoints": []string{OpenEntryPoint, ClosedEntryPoint},
	}); err != nil {
		return nil, err
	}
	parsed, diags := jobspecs.Parse(jobspecs.Source{Name: j.id, Data: file.Bytes()}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return nil, diags
	}
	return parsed, nil
}

// specOf is the inverse of render. Settings that the job lacks are zero.
func specOf(j *state.Job) (s spec, count int) {
	g := &j.TaskGroups[0]
	env := g.Task(mainTask).Env
	s = spec{Release: atoiOrZero(env["RELEASE"]), Broken: env["BROKEN"], Canary: g.Update.Canary > 0}
	s.Size = (g.Task(mainTask).Resources.MemoryMB - 64) / 8
	if len(g.Services) > 0 {
		_, check, _ := strings.Cut(g.Services[0].Checks[0].Path, "?")
		s.Tag = atoiOrZero(g.Services[0].Tags[0])
		s.Check = atoiOrZero(check)
	}
	return s, g.Count
}

// atoiOrZero parses an integer, and returns 0 if text is not one.
func atoiOrZero(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
