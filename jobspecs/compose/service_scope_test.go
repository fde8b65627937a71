package compose

import (
	"fmt"
	"testing"
)

func TestServiceRecordsItsNetworks(t *testing.T) {
	const file = `name: p
services:
  web:
    image: a
    container_name: front
    networks: {default: {aliases: [inner]}, proxy: {aliases: [outer]}, lan: {}}
  db: {image: a}
  agent: {image: a, network_mode: host, container_name: agent}
networks: {proxy: {external: true}, lan: {name: office}}
`
	dir := t.TempDir()
	r, err := Convert(t.Context(), Input{Dir: dir, JobDir: dir, Files: []Source{{"compose.yml", []byte(file)}}})
	if err != nil {
		t.Fatal(err)
	}

	job := parseChecked(t, dir, r)
	for name, want := range map[string]string{
		"web": "map[drover.container_name:front drover.network.office:web front " +
			"drover.network.p_default:web front inner drover.network.proxy:web front outer]",
		"db":    "map[drover.network.p_default:db]",
		"agent": "map[drover.container_name:agent drover.network.host:]",
	} {
		if got := fmt.Sprint(job.Group(name).Services[0].Meta); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestServiceRecordsWhoMayConnect(t *testing.T) {
	convert := func(services string) (*Result, string, error) {
		dir := t.TempDir()
		file := "{name: p, networks: {back: {internal: true}}, services: {" + services + "}}"
		r, err := Convert(t.Context(), Input{Dir: dir, JobDir: dir, Files: []Source{{"compose.yml", []byte(file)}}})
		return r, dir, err
	}

	r, dir, err := convert(`db: {image: a, networks: [back], x-drover: {allow_jobs: [blog, ops/dump]}},
		web: {image: a, networks: [back, default]}`)
	if err != nil {
		t.Fatal(err)
	}
	job := parseChecked(t, dir, r)
	for name, want := range map[string]string{"db": "p_back, blog ops/dump", "web": "p_back, "} {
		meta := job.Group(name).Services[0].Meta
		if got := meta["drover.internal"] + ", " + meta["drover.allow_jobs"]; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}

	for _, keys := range []string{
		"x-drover: {allow_jobs: blog}", "x-drover: {allow_jobs: ['*']}", "x-drover: {allow_jobs: [a b]}",
		"x-drover: {allow_jobs: ['']}", "x-drover: {allow_jobs: [blog]}, network_mode: host",
	} {
		if _, _, err := convert("db: {image: a, " + keys + "}"); err == nil {
			t.Errorf("%s is accepted", keys)
		}
	}
}
