package compose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestHealthAndRestartSettings(t *testing.T) {
	for keys, want := range map[string]string{
		`healthcheck: {test: "curl localhost:80"}, expose: [80]`:                   `type = "script" command = "/bin/sh"`,
		`healthcheck: {test: x}`:                                                   `interval = "30s" timeout = "30s" failure_threshold = 3`,
		`healthcheck: {test: x, start_period: 20m}`:                                `healthy_deadline = "24m"`,
		`healthcheck: {test: x, interval: 9999h, retries: 99999999}`:               `failure_threshold = 1000000`,
		`depends_on: {c: {condition: service_healthy}}`:                            `from_image = true`,
		`restart: "on-failure:0"`:                                                  `on_failure = true mode = "delay"`,
		`restart: "no:0"`:                                                          `attempts = 0`,
		`restart: unless-stopped`:                                                  `restart { mode = "delay"`,
		`restart: always, deploy: {restart_policy: {max_attempts: 4}}`:             `attempts = 0 unlimited = false`,
		`deploy: {update_config: {parallelism: 0, order: start-first}}`:            `max_parallel = 10000`,
		`network_mode: "service:b", depends_on: {b: {condition: service_healthy}}`: `probe "startup"`,
	} {
		dir := t.TempDir()
		r, err := convertKeys(t, dir, keys)
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}

		parseChecked(t, dir, r)
		if !strings.Contains(strings.Join(strings.Fields(string(r.Job)), " "), want) {
			t.Errorf("%s: the job lacks %s:\n%s", keys, want, r.Job)
		}
	}
}

func TestSharedHealthIsReported(t *testing.T) {
	for keys, want := range map[string]bool{``: false, `, network_mode: "service:b"`: true} {
		r, err := convertKeys(t, t.TempDir(), "healthcheck: {test: x}"+keys)
		if got := fmt.Sprint(r.Notes); err != nil || strings.Contains(got, "any service of its group") != want {
			t.Errorf("%s: got %s, %v", keys, got, err)
		}
	}
}

func TestServicesStopFirstByDefault(t *testing.T) {
	for keys, want := range map[string]string{
		"ports: ['80:80']": "0",
		"deploy: {update_config: {order: start-first}}": "1",
	} {
		r, err := convertKeys(t, t.TempDir(), keys)
		if err != nil {
			t.Fatal(err)
		}
		if got := regexp.MustCompile(`(?s)group "a".*?max_surge *= (.).*group "b"`).FindSubmatch(r.Job); got == nil ||
			string(got[1]) != want {
			t.Errorf("%s: want max_surge = %s:\n%s", keys, want, r.Job)
		}
	}
}

func TestRoutedServicesLeaveTheOrderToTheCluster(t *testing.T) {
	const routed = "labels: [traefik.enable=true]"
	for keys, want := range map[string]bool{
		routed: true,
		"labels: ['traefik.tcp.routers.a.rule=HostSNI(`a.test`)']": true,
		routed + ", volumes: ['/etc/ssl:/etc/ssl:ro']":             true,

		"labels: [traefik.enable=false]":                          false,
		routed + ", ports: ['80']":                                false,
		routed + ", network_mode: host":                           false,
		routed + ", volumes: [/data]":                             false,
		routed + ", volumes: ['/etc/app:/etc/app']":               false,
		routed + ", deploy: {update_config: {order: stop-first}}": false,
	} {
		r, err := convertKeys(t, t.TempDir(), keys)
		if err != nil {
			t.Fatal(err)
		}
		if own, _, _ := strings.Cut(string(r.Job), `group "b"`); strings.Contains(own, "max_surge") == want {
			t.Errorf("%s: want the default order: %t\n%s", keys, want, own)
		}
	}
}
