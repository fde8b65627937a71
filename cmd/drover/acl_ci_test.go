package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// secretFor creates a token and returns the flag that uses it.
func (h *storyCluster) secretFor(flags ...string) string {
	h.t.Helper()
	args := append([]string{"acl", "token", "create", "-t", "{{.SecretID}}"}, flags...)
	return "--token=" + strings.TrimSpace(h.must(args...))
}

// refuses checks that a command line fails with a message.
func (h *storyCluster) refuses(want, line string) {
	h.t.Helper()
	if got := h.run(strings.Fields(line)...); got.code == 0 || !strings.Contains(got.all(), want) {
		h.t.Errorf("%s: exit code %d, want %q in\n%s", line, got.code, want, got.all())
	}
}

// containerFile writes a job file with additions to its group, its task and its config.
func (h *storyCluster) containerFile(name, group, task, config string) string {
	return h.file(name+".hcl", fmt.Sprintf(`job %q {
  group "g" {
    %s
    task "t" {
      driver = "docker"
      %s
      config {
        image = "localhost/app:1"
        %s
      }
    }
  }
}`, name, group, task, config))
}

func TestCIPolicy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, func(c *config.Config) {
			c.Client.HostVolumes = map[string]state.HostVolume{"etc": {Path: t.TempDir()}}
		}).ready()
		ci := " " + h.secretFor("--policy=ci")
		must := func(line string) { t.Helper(); h.must(strings.Fields(line)...) }
		volume := func(name string) string {
			return fmt.Sprintf("volume \"v\" {\nsource = %q\ncapacity = \"1GiB\"\n}\n", name)
		}
		const run = "job run --detach --no-pin "
		const site = "service {\nname = \"web\"\nport = \"80\"\ningress { hosts = [\"web.example.com\"] }\n}"

		must(run + h.containerFile("web", volume("data")+site, "", "") + ci)
		for _, line := range []string{"job scale --detach web 2", "job revert --detach web 0", "job status web",
			"why web", "deployment fail web", "job stop --detach web", "job start --detach web"} {
			must(line + ci)
		}

		must("deploy localhost/app:1 --no-pin --detach --name shop --port 80 --host shop.example.com " +
			"--volume d:/d" + ci)

		const auth = "traefik.http.middlewares.a.forwardauth.address="
		tagged := func(name, tag string) string {
			return fmt.Sprintf("meta { x = \"auth\" }\nservice {\nname = %q\nport = 80\ntags = [%q]\n}", name, tag)
		}
		for _, tag := range []string{"node-${node.unique.name}",
			"traefik.http.middlewares.${NOMAD_JOB_NAME}.compress=true"} {
			must(run + h.containerFile("tags", tagged("tags", tag), "", "") + ci)
		}

		must(run + h.containerFile("admin", volume("scripts"), "", "privileged = true"))
		for want, parts := range map[string][3]string{
			"privileged = true":             {2: "privileged = true"},
			"cap_add":                       {2: `cap_add = ["sys_admin"]`},
			"volumes = /:/host":             {2: `volumes = ["/:/host"]`},
			"an artifact":                   {1: `artifact { source = "https://example.com/a" }`},
			`network mode "host"`:           {`network { mode = "host" }`},
			"static port 22":                {"network {\nport \"p\" { static = 22 }\n}"},
			"the ingress uses":              {"network {\nport \"p\" { static = 443 }\n}"},
			"static port 8500":              {"network {\nport \"p\" { static = 8500 }\n}"},
			`address in service "a"`:        {tagged("a", auth+"http://auth.service.consul:9091")},
			`address in service "b"`:        {tagged("b", strings.Replace(auth, "auth", "${NOMAD_META_x}", 1)+"http://a")},
			"into any middleware":           {tagged("c", "traefik.${meta.tag}")},
			`error pages in service "d"`:    {tagged("d", "traefik.http.middlewares.e.errors.service=nas@File")},
			`error pages in service "e"`:    {tagged("e", "traefik.http.middlewares.e.errors.service=${meta.pages}")},
			`host volume "etc"`:             {volume("etc")},
			"does not exist":                {`volume "v" { source = "later" }`},
			`"scripts" of a privileged job`: {volume("scripts")},
		} {
			for _, verb := range []string{run, "job plan --no-pin ", "apply --yes --no-pin "} {
				h.refuses(want, verb+h.containerFile("new", parts[0], parts[1], parts[2])+ci)
			}
		}
		h.refuses(`driver "fake"`, run+h.file("native.hcl", jobSpec("native", "service", 1, ""))+ci)
		h.refuses("image:write", "image import testdata/app-1.tar"+ci)
		h.refuses("permission denied", "var set a b=c"+ci)

		harmless := h.containerFile("admin", "", "", "")
		for _, line := range []string{run + harmless, "job scale --detach admin 2", "job stop --detach admin",
			"deployment fail admin", "job tag apply --name x admin"} {
			h.refuses("privileged = true", line+ci)
		}
		must(run + harmless)
		h.refuses("privileged = true", "job revert --detach admin 0"+ci)
		must("job revert --detach admin 0 " + h.secretFor("--policy=ci", "--policy=host-access"))

		attach := func(rules string) {
			must("acl policy apply --namespace default --job bot bot " + h.file("policy.hcl", rules))
		}
		for _, rules := range []string{`namespace "default" { capabilities = ["host-access"] }`,
			`namespace "*" { capabilities = ["alloc-exec"] }`, `operator { policy = "write" }`} {
			attach(rules)
			h.refuses(`policy "bot"`, run+h.containerFile("bot", "", "", "")+ci)
		}
		attach(`namespace "*" { policy = "read" }`)
		must(run + h.containerFile("bot", "", "", "") + ci)

		must("namespace apply shop")
		shop := " " + h.secretFor("--policy=ci@shop")
		must(run + "--namespace shop " + harmless + shop)
		h.refuses("permission denied", run+h.containerFile("new", "", "", "")+shop)
		h.refuses("privileged = true", run+"--namespace shop "+h.containerFile("new", "", "", "privileged = true")+shop)
		out := h.must("acl", "token", "create", "--policy=ci@shop")
		if !strings.Contains(out, "DROVER_NAMESPACE=shop") {
			t.Errorf("the token's settings lack its namespace:\n%s", out)
		}
	})
}

func TestStoredPolicyNamedCI(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.file("policy.hcl", `agent { policy = "read" }`)
		h.must("acl", "policy", "apply", "ci", file)
		h.must("acl", "role", "create", "--name=old", "--policy=ci")
		holders := []string{h.secretFor("--policy=ci"), h.secretFor("--role-name=old")}
		for _, token := range holders {
			h.must("agent-info", token)
			h.refuses("permission denied", "job list "+token)
		}

		h.must("acl", "policy", "delete", "ci")
		for _, token := range holders {
			h.refuses("permission denied", "job list "+token)
		}

		h.must("acl", "role", "create", "--name=new", "--policy=ci")
		h.must("job", "list", h.secretFor("--role-name=new"))
		h.refuses("cannot be replaced", "acl policy apply ci "+file)
	})
}
