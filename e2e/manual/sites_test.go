package manual

import (
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
)

const (
	sitesCreate = "sites.md: Create the cluster"
	sitesJob    = "sites.md: Serve a job from home"
	sitesMore   = "sites.md: Add more sites"
	sitesCheck  = "sites.md: Check the connections"

	rootProblems = `drover health -t '{{range .Problems}}{{if not .Cause}}{{.Subject.Name}}: {{.What}}.{{end}}{{end}}'` +
		" || true"
)

// sites follows sites.md with a server behind 1:1 NAT and two homes that have the same private addresses, and then
// causes the failures that the page describes.
func sites(l *lab, s section) {
	n1, n2 := l.bootInSite("n1", "cloud", testbed.Cloud), l.bootInSite("n2", "home", testbed.Home)
	l.values["203.0.113.7"] = n1.PublicIP.String()
	n1.follow(s.find(l.t, "drover up"))
	n2.follow(readSection(l.t, sitesCreate).find(l.t, "drover join"))
	n1.shows("drover node list", `n2 .* ready +worker .* home +-$`)

	n1.importStandIn("nginx:1.28", image.Config{Env: []string{"HELLO_ADDR=:80"}}, "/etc/passwd")
	n1.writePageFiles(s[0].page)
	request := l.fill(s.find(l.t, "curl").text)
	for _, c := range readSection(l.t, sitesJob) {
		if strings.HasPrefix(c.code(), "curl") { // the route may not have reached the node yet
			n1.shows(request, "200 OK")
		}
		n1.follow(c)
	}

	n3 := l.bootInSite("n3", "office", testbed.Home)
	n3.follow(readSection(l.t, sitesMore)...)
	healthy := func() {
		l.t.Helper()
		n1.shows("drover site list", `(?s)^home +1/1 .*outbound-only +ready$.*^home, office +n1 +relayed$`)
		n1.shows(request+" -m 5", "200 OK")
		n3.shows("curl -m 5 -H 'Host: photos.example.com' http://127.0.0.1/", `"Alloc"`)
		n1.shows("drover health", "healthy")
	}
	healthy()
	n1.follow(readSection(l.t, sitesCheck)...)
	for _, m := range []*machine{n1, n2} {
		m.shows("drover doctor", `probes succeeded, on 4647/tcp, 4648/tcp, 4648/udp and 4791/udp$`)
	}

	restore, err := n3.Site.Router.DropPackets("", "udp dport 4791")
	l.check(err)
	n1.shows(rootProblems, `^Pod network: packets are lost between sites cloud and office[^.]*\.$`)
	n1.refuses("drover doctor", "n3 cannot reach 4791/udp (WireGuard) at "+n1.PublicIP.String())
	l.check(restore())
	healthy()

	before := n1.sh("drover ps -o name photos")
	l.check(n2.Site.Renumber())
	healthy()
	if after := n1.sh("drover ps -o name photos"); after != before {
		l.t.Errorf("the allocation %s was replaced by %s", before, after)
	}

	l.check(n2.Site.Cut())
	n1.shows(rootProblems, `^home: site is unreachable\.$`)
	n1.refuses("drover doctor", "in site home does not connect")
	n2.sh("curl -m 5 -H 'Host: photos.example.com' http://127.0.0.1/")
	l.check(n2.Site.Heal())
	healthy()
}

// bootInSite starts a machine in a new site.
func (l *lab) bootInSite(name, siteName string, kind testbed.SiteKind) *machine {
	l.t.Helper()
	site, err := l.wire.NewSite(siteName, filepath.Join(l.dir, siteName), kind)
	l.check(err)
	return l.bootAs(name, site.Add)
}
