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
