package jobcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/runtime"
)

func TestVariablesAreChecked(t *testing.T) {
	constraint := func(attribute string) string {
		return fmt.Sprintf("constraint {\nattribute = %q\nvalue = \"x\"\n}", attribute)
	}
	tag := func(text string) string { return fmt.Sprintf("service { tags = [%q] }\n", text) }
	const dispatched = "type = \"batch\"\nparameterized { meta_optional = [\"input\"] }"
	for _, c := range []struct{ job, group, task, want string }{
		{task: `env { A = "${NOMAD_HOST_PORT_admin}" }`,
			want: "env.A: ${NOMAD_HOST_PORT_admin} is not defined for the task, so it is left as text"},
		{task: `user = "${NOMAD_PORT_my_htp}"`, want: "will fail to start; did you mean ${NOMAD_PORT_my_http}?"},
		{task: `env { A = "${NOMAD_PORT_my-http} ${DROVER_META_DOMAIN} ${meta.any} ${attr.driver.docker.bridge_ip}" }`},
		{task: `env { A = "${attr.platform.aws.instance-type}" }`, want: "no node has ${attr.platform.aws.instance-type}"},
		{task: `env { A = "http://172.17.0.1:8080" }`, want: "nodes have no bridge with the address 172.17.0.1"},
		{task: `env { A = "172.17.0.10" }`},
		{job: dispatched, task: `env { A = "${NOMAD_META_input} ${NOMAD_JOB_PARENT_ID}" }`},
		{job: constraint("${attr.consul.version}")},
		{job: constraint("${attr.driver.qemu}"),
			want: "no node has ${attr.driver.qemu}, so the constraint is never met"},
		{group: constraint("${node.name}"), want: "no node has ${node.name}"},
		{task: constraint("${NOMAD_META_domain}"), want: "${NOMAD_META_domain} is not known before placement"},
		{group: tag("${NOMAD_META_domain} ${NOMAD_ADDR_my_http} ${node.unique.name} ${meta.rack}")},
		{group: tag("${NOMAD_TASK_NAME}"), want: "tags: ${NOMAD_TASK_NAME} is not defined for the service"},
		{group: tag("${NOMAD_META_long}"), want: "${NOMAD_META_long} is longer than 256 bytes"},
		{task: tag("${A}") + `env { A = "${NOMAD_META_domain}" }`},
		{task: tag("${A}") + `env { A = "${NOMAD_TASK_DIR}" }`, want: "${A} refers to ${NOMAD_TASK_DIR}"},
		{task: tag("${A}"), want: "${A} is not defined for the service, so it is left as text"},
		{group: `service { address = "192.0.2.9" }`, want: "DNS and routes use the allocation's address"},
		{group: `service { name = "${NOMAD_META_none}" }`, want: "so the service is not registered"},
		{group: "service {\nport = \"my-http\"\ncheck {\ntype = \"http\"\npath = \"/${NOMAD_META_none}\"\n" +
			"interval = \"5s\"\ntimeout = \"1s\"\n}\n}", want: "so the check will fail"},
	} {
		_, diags := jobspecs.Parse(jobspecs.Source{Name: "web.hcl", Data: fmt.Appendf(nil, `job "web" {
  meta {
    domain = "web.example"
    long   = %q
  }
  %s
  group "g" {
    network {
      mode     = "bridge"
      hostname = "web-${NOMAD_ALLOC_INDEX}"
      port "my-http" {}
      dns { servers = ["${attr.unique.network.ip-address}"] }
    }
    %s
    task "t" {
      driver = "docker"
      config { image = "nginx" }
      %s
    }
  }
}
`, strings.Repeat("a", 300), c.job, c.group, c.task)}, jobspecs.Inputs{Check: Check})
		got := ""
		for _, d := range diags {
			got += d.String() + "\n"
		}
		if diags.HasErrors() || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v:\n%s", c, got)
		}
	}
}

// TestHostAttributesAreKnown checks that no attribute of a real host is reported as one that nodes cannot have.
func TestHostAttributesAreKnown(t *testing.T) {
	cfg := runtime.DefaultHostConfig()
	cfg.DataDir, cfg.HostIP = t.TempDir(), "192.0.2.1"
	attrs, _, err := runtime.FingerprintHost(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for name := range attrs {
		if !nodeCanHave("attr." + name) {
			t.Errorf("nodeVariables lacks attr.%s", name)
		}
	}
	if !strings.Contains(attrs["os.signals"], ",SIGUSR1,") {
		t.Errorf("os.signals is %q", attrs["os.signals"])
	}
}

func TestEngineSocketIsReported(t *testing.T) {
	for config, want := range map[string]bool{
		`volumes = ["/var/run/docker.sock:/var/run/docker.sock:ro"]`:                      true,
		`mounts = [{ type = "bind", source = "/run/podman/podman.sock", target = "/s" }]`: true,
		`volumes = ["/run/postgresql/db.sock:/db.sock"]`:                                  false,
	} {
		text := "job \"a\" {\ntask \"t\" {\ndriver = \"docker\"\nconfig {\nimage = \"a\"\n" + config + "\n}\n}\n}"
		_, diags := jobspecs.Parse(jobspecs.Source{Name: "a.hcl", Data: []byte(text)}, jobspecs.Inputs{Check: Check})
		got := len(diags) == 1 && strings.Contains(diags[0].String(), "does not list Drover's containers")
		if diags.HasErrors() || got != want {
			t.Errorf("%s: %v", config, diags)
		}
	}
}
