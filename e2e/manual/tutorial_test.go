package manual

import (
	"os/exec"

	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
)

const (
	tutorialJob      = "tutorial.md: Run a job"
	tutorialHTTPS    = "tutorial.md: Add a host name and HTTPS"
	tutorialUI       = "tutorial.md: Open the web UI"
	tutorialSecret   = "tutorial.md: Add a secret"
	tutorialUpdate   = "tutorial.md: Update the site"
	tutorialRollback = "tutorial.md: Roll back"
	tutorialFile     = "tutorial.md: Get the job file"
	tutorialCleanUp  = "tutorial.md: Clean up"
)

var tutorialSections = []string{
	asService, tutorialJob, tutorialHTTPS, tutorialUI, tutorialSecret, tutorialUpdate, tutorialRollback,
	tutorialFile, tutorialCleanUp,
}

// tutorial follows tutorial.md, with Pebble in place of Let's Encrypt and the host's nginx in place of the images.
func tutorial(l *lab, s section) {
	for _, program := range []string{"pebble", "nginx"} {
		need.Program(l.t, program)
	}
	members := l.form(asService, 3)
	n1 := members[0]
	n1.follow(s.find(l.t, "drover node list"))
	useTestCA(members, "www.example.com")
	importRealNginx(n1, "1.28")
	importRealNginx(n1, "1.29")
	n1.follow(readSection(l.t, tutorialJob)...)

	const version = "curl https://www.example.com"
	n1.follow(readSection(l.t, tutorialHTTPS).find(l.t, "drover deploy"))
	n1.shows(version, "^1.28$")
	n1.follow(readSection(l.t, tutorialHTTPS)[1:]...)
	n1.shows("curl -I http://www.example.com", "^Location: https://www.example.com")

	n1.follow(readSection(l.t, tutorialUI)...)
	n1.follow(readSection(l.t, tutorialSecret)...)
	n1.follow(readSection(l.t, tutorialUpdate)...)
	n1.shows(version, "^1.29$")
	n1.follow(readSection(l.t, tutorialRollback)...)
	n1.shows(version, "^1.28$")
	n1.follow(readSection(l.t, tutorialFile)...)
	n1.shows("cat web.nomad.hcl", `secret\.app\.API_KEY`)
	n1.follow(readSection(l.t, tutorialCleanUp)...)
	n1.shows("drover job list -o name | wc -l", "^0$")
	l.healthy(members...)
}

// useTestCA makes the cluster order certificates from Pebble, and curl on the first member trust them. It points host
// at the second member.
func useTestCA(members []*machine, host string) {
	l := members[0].lab
	ca := l.bootAs("acme")
	ca.resolve(host, members[1])
	startPebble(ca)
	for _, server := range members {
		server.resolve("acme.test", ca)
		ca.copyTo(server, "acme.pem")
		server.sh("echo '" + acmeConfig + "' >/etc/drover.d/acme.hcl && systemctl restart drover")
	}
	l.healthy(members...)
	ca.copyTo(members[0], "root.pem")
	members[0].resolve(host, members[1])
	members[0].sh("export CURL_CA_BUNDLE=root.pem")
}

// importRealNginx imports a stand-in for the image nginx:tag, whose index page contains the tag.
func importRealNginx(m *machine, tag string, hostPaths ...string) {
	nginx, err := exec.LookPath("nginx")
	m.lab.check(err)
	m.importStandIn("nginx:"+tag, image.Config{
		Entrypoint: []string{nginx, "-e", "stderr", "-g", "daemon off;"},
		Files: map[string]string{
			"/etc/nginx/nginx.conf":            "events {} http { access_log off; include conf.d/*.conf; }",
			"/etc/nginx/conf.d/default.conf":   "server { listen 80; root /usr/share/nginx/html; }",
			"/usr/share/nginx/html/index.html": tag + "\n",
			"/var/lib/nginx/.keep":             "",
		},
	}, append(hostPaths, nginx)...)
}
