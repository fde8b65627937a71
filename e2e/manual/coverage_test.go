package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notRun maps the prefix of each command that cannot run on the test machines to the reason.
var notRun = map[string]string{
	"make":                        "works on the repository; TestDocsTargets of cmd/drover checks the target",
	"apt ":                        "needs apt and systemd; make test-vm installs and removes the package",
	"sh install.sh":               "needs a release and apt; make test-vm runs it, and so do the tests of dist",
	"sh release/install.sh":       "needs a release and apt; the tests of dist run it",
	"ufw ":                        "needs ufw, which the test machines do not have",
	"drover deploy . --name shop": "needs an application; the procedure own-application runs it",
	"docker save":                 "needs Docker; the next line of its page imports the same kind of archive",
	"drover registry login":       "needs a registry on the internet; TestRegistryLogin of cmd/drover has its own",
	"drover job update":           "needs a registry whose tags move; make test-peers has its own",
	"systemctl reboot":            "needs systemd; make test-vm reboots a node",
	"drover alert configure":      "needs a receiver on the internet; alerts.txt of cmd/drover has its own",
	"drover alert test":           "needs a receiver on the internet; alerts.txt of cmd/drover has its own",
	"drover agent --dev":          "is no secure cluster; TestAgentCommand of cmd/drover runs it",
	"bin/drover agent --dev":      "is no secure cluster; TestAgentCommand of cmd/drover runs it",
	"bin/drover deploy":           "needs the development agent and a registry; the tutorial deploys the same image",
	"drover job run --var image=": "needs a registry on the internet; the tests in e2e pull from their own",
	"drover --region '*' ui":      "needs two clusters and a browser; make test-ui runs it",
	"drover upgrade":              "needs a second version; make drills DRILL=cluster-upgrade runs the commands",

	"drover sso ":                     "needs an identity provider; make test-ui has its own",
	"drover login drover.example.com": "needs an identity provider and a browser; make test-ui runs it",
	"drover login eu.example.com":     "needs an identity provider; sso_regions_test.go of cmd/drover has its own",
	"drover login us.example.com":     "needs an identity provider; sso_regions_test.go of cmd/drover has its own",

	"drover apply -f . --from-docker": "needs Docker; make test-apps RUN=docker/move runs it",
	"drover apply --back-to-docker":   "needs Docker; make test-apps RUN=docker/move runs it",

	"drover agent move-containerd": "needs a host's containerd; TestMoveContainerd of e2e runs it",

	"drover operator logs set-config --otlp-endpoint": "needs a receiver on the internet; make test-otlp has its own",

	"systemctl disable --now nginx": "needs systemd and nginx; the tests of network/edge stop another program",
}

var (
	// ordinary commands start with a program that the machines have, or set a variable.
	ordinary = regexp.MustCompile(`^(drover|curl|export|unset|cat|echo|printf|tar|\w+=\S*)( |$)`)
	// disruptive commands need other machines, or change which ones the cluster has.
	disruptive = regexp.MustCompile(`^drover (up|join|login|uninstall|agent|node (remove|lost|drain)|` +
		`server (join|leave|force-leave)|operator (recover|raft remove-peer))( |$)`)
)

func skipReason(c command) string {
	code := c.code()
	for prefix, reason := range notRun {
		if strings.HasPrefix(code, prefix) {
			return reason
		}
	}
	return ""
}

func inProcedure(c command) bool {
	return slices.ContainsFunc(procedures(), func(p procedure) bool { return slices.Contains(p.sections, c.section()) })
}

// uncovered returns advice on how to get a command tested, or "" if it is already covered.
func uncovered(c command) string {
	switch {
	case skipReason(c) != "" || inProcedure(c):
		return ""
	case disruptive.MatchString(c.code()):
		return fmt.Sprintf("it changes the cluster's machines: add a procedure for the section %q to "+
			"e2e/manual/procedures_test.go, or the command and the test that covers it to notRun", c.section())
	case !ordinary.MatchString(c.code()):
		return "the test's machines may not have this program: add it to ordinary in e2e/manual/coverage_test.go, " +
			"or the command and a reason to notRun"
	}
	return ""
}

// byTestPages reports whether TestPages runs a command.
func byTestPages(c command) bool { return skipReason(c) == "" && !inProcedure(c) && uncovered(c) == "" }

// TestEveryCommandIsCovered needs neither root nor a cluster.
func TestEveryCommandIsCovered(t *testing.T) {
	all := allCommands(t)
	for _, c := range all {
		if advice := uncovered(c); advice != "" {
			t.Errorf("%s:%d: no test runs `%s`\n%s", c.page, c.line, c.code(), advice)
		}
	}
	for prefix := range notRun {
		if !slices.ContainsFunc(all, func(c command) bool { return strings.HasPrefix(c.code(), prefix) }) {
			t.Errorf("no command of the manual starts with %q: remove it from notRun", prefix)
		}
	}
	for _, o := range outcomes {
		if !slices.ContainsFunc(all, func(c command) bool { return outcomeOf(c) == o }) {
			t.Errorf("no command of the manual starts with %q: update it in outcomes_test.go", o.command)
		}
	}
	for _, p := range procedures() {
		readSection(t, p.sections...)
	}
}

func TestUncovered(t *testing.T) {
	for text, want := range map[string]string{
		"drover job list": "", "export DROVER_TOKEN=x": "", "apt install drover": "", "drover agent-info": "",
		"drover node remove n2": "add a procedure", "drover join 10.0.0.1": "add a procedure",
		"iptables -L": "a reason to notRun",
	} {
		got := uncovered(command{page: "new.md", heading: "New", text: text})
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
