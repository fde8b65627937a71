package jobcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// TestNetworksAreChecked checks the warnings about port conflicts on a shared address and about custom DNS settings.
func TestNetworksAreChecked(t *testing.T) {
	warnings := func(mode, dns, one, other string) string {
		_, diags := jobspecs.Parse(jobspecs.Source{Name: "web.hcl", Data: fmt.Appendf(nil, `job "web" {
  group "g" {
    network {
      mode = %q
      port "a" { to = 80 }
      port "b" { to = 80 }
      port "c" { to = 81 }
      dns {
        %s
      }
    }
    task "one" {
      driver = "docker"
      config { image = "nginx" }
      %s
    }
    task "other" {
      driver = "docker"
      config { image = "nginx" }
      %s
    }
  }
}
`, mode, dns, one, other)}, jobspecs.Inputs{Check: Check})
		var output strings.Builder
		for _, d := range diags {
			output.WriteString(d.String() + "\n")
		}
		return output.String()
	}
	serves := func(port string) string { return fmt.Sprintf(`service { port = %q }`, port) }
	const conflict = `web.hcl:6:23: network.port.b.to: tasks "one" and "other" share an IP address, so only one of ` +
		`them can listen on port 80`
	for _, c := range []struct{ mode, dns, one, other, want string }{
		{"bridge", "", serves("a"), serves("b"), conflict},
		{"bridge", "", serves("b"), serves("a"), `tasks "other" and "one" share an IP address`},
		{"bridge", "", serves("a"), serves("c"), ""},
		{"bridge", "", serves("a"), serves("a"), ""}, // both services use the same port label
		{"bridge", "", serves("a"), `lifecycle { hook = "poststop" }` + "\n" + serves("b"), ""},
		{"host", "", serves("a"), serves("b"), `port "a" is not mapped to 80`},
		{"bridge", `servers = ["192.0.2.1"]`, "", "", "web.hcl:9:19: network.dns.servers: service names do not resolve"},
		{"bridge", `searches = ["example.com"]`, "", "", "service names resolve only when fully qualified"},
		{"bridge", `options = ["ndots:1"]`, "", "", ""},
	} {
		got := warnings(c.mode, c.dns, c.one, c.other)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v:\n%s", c, got)
		}
	}
}

// TestSecretsOnDisk checks the warning for a template that writes a secret outside secrets/.
func TestDNSPortInHostNetwork(t *testing.T) {
	for config, want := range map[string]bool{`network_mode = "host"`: true, `ports = ["dns"]`: false} {
		_, diags := jobspecs.Parse(jobspecs.Source{Name: "dns.hcl", Data: fmt.Appendf(nil, `job "dns" {
  group "g" {
    network {
      port "dns" { static = 53 }
    }
    task "t" {
      driver = "docker"
      config {
        image = "coredns"
        %s
      }
    }
  }
}`, config)}, jobspecs.Inputs{Check: Check})
		if got := len(diags) == 1 && strings.Contains(diags[0].String(), "listen on ${NOMAD_IP_dns}"); got != want {
			t.Errorf("%s: got %v, want a warning: %t", config, diags, want)
		}
	}
}

func TestSecretsOnDisk(t *testing.T) {
	f := findings{group: &state.TaskGroup{}, task: &state.Task{Templates: []state.Template{
		{DestPath: "secrets/a", EmbeddedTmpl: `{{ with nomadVar "a" }}{{ .b }}{{ end }}`},
		{DestPath: "${NOMAD_SECRETS_DIR}/a", EmbeddedTmpl: `{{ with nomadVar "a" }}{{ .b }}{{ end }}`},
		{DestPath: "local/b", EmbeddedTmpl: `secret "x" {{ env "A" }}`},
		{DestPath: "local/c", EmbeddedTmpl: `{{ with secret "kv/a" }}{{ .Data }}{{ end }}`},
	}}}
	f.checkSecrets()
	if len(f.warnings) != 1 || f.warnings[0].Field != "template[3].destination" {
		t.Errorf("%v", f.warnings)
	}
}
