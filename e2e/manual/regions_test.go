package manual

import (
	"regexp"
	"strings"
)

const (
	regionsPair    = "regions.md: Pair two regions"
	regionsLogin   = "regions.md: One login"
	regionsView    = "regions.md: One view"
	regionsChanges = "regions.md: What is not replicated"
	regionsRename  = "regions.md: The region's name"
)

// regions follows regions.md with two clusters of one machine, an administrator, a developer and a pipeline.
func regions(l *lab, _ section) {
	eu, us := l.boot(), l.boot()
	laptop, alice, runner := l.bootAs("laptop"), l.bootAs("alice"), l.bootAs("runner")

	s := readSection(l.t, regionsPair)
	eu.follow(s.blockOf(l.t, "drover up --region eu")...)
	laptop.follow(s.find(l.t, "drover login 10.0.0.1"))
	us.follow(s.blockOf(l.t, "drover up --region us")...)
	laptop.follow(s.blockOf(l.t, "drover login")[1:]...)
	for _, m := range []*machine{eu, us} {
		m.shows("drover region list", "connected")
	}

	// Values for several regions contain more characters than recordSecrets expects.
	record := func(prefix, out string) {
		l.values[prefix+"…"] = regexp.MustCompile(prefix + `[\w.-]{16,}`).FindString(out)
	}
	s = readSection(l.t, regionsLogin)
	record("dj1-", laptop.follow(s.find(l.t, "drover --region '*' invite")))
	alice.follow(s.blockOf(l.t, "drover login")...)
	record("dc1-", laptop.follow(s.find(l.t, "drover --region '*' acl token create")))
	runner.follow(s.blockOf(l.t, "export ")...)
	runner.shows("drover --region us acl token self", "pipeline")

	laptop.follow(readSection(l.t, regionsView, regionsChanges)...)
	for _, m := range []*machine{eu, us} {
		m.shows("drover var get --item password app/db", "^correct-horse$")
	}

	laptop.sh("drover context use eu")
	laptop.follow(readSection(l.t, regionsRename)...)
	eu.shows("drover agent-info", "paris")
	laptop.shows("drover node list", "n1")
	us.shows("drover region list", "refused")

	l.check(us.PowerOff())
	if out, code := laptop.exit("drover --region '*' node list"); code != 2 || !strings.Contains(out, "n1") {
		l.t.Errorf("without us: exit code %d, want 2 and the other region's node:\n%s", code, out)
	}
}
