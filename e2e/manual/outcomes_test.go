package manual

import "strings"

// outcome describes the expected result of a command in the manual.
type outcome struct {
	command string // command prefix; the longest match applies
	code    int    // exit code
	prints  string // pattern that the output must match
	then    string // script that is retried afterwards until it succeeds
	shows   string // pattern that the script's output must match
}

const (
	curl         = `curl -H "X-Drover-Token: $DROVER_TOKEN" `
	curlPrivate  = "curl -k --resolve private.example.com:443:127.0.0.1 https://private.example.com/"
	helloRunning = `drover ps hello -t '{{.ClientStatus}}' | grep -c running`
	n1Eligible   = `drover node list --filter 'Name == "n1"' -t '{{.SchedulingEligibility}}'`
	getScheduler = "drover operator scheduler get-config"
)

var outcomes = []outcome{
	// Jobs and tasks.
	{command: "drover job init", then: "drover job validate hello.nomad.hcl"},
	{command: "drover job plan hello", code: 1, prints: "hello", then: "drover job list -o name | wc -l", shows: "^0$"},
	{command: "drover job run hello", then: helloRunning, shows: "^1$"},
	{command: "drover job status hello", prints: "running"},
	{command: "drover alloc logs -f hello", prints: "hello number 1"},
	{command: "drover job scale hello 3", then: helloRunning, shows: "^3$"},
	{command: "drover job stop hello", then: "drover ps -o name | wc -l", shows: "^0$"},
	{command: "drover alloc fs ls hello", prints: `hello\.stdout`},
	{command: "drover alloc fs cat -f", prints: "hello number"},
	{command: "drover alloc cp hello:", then: "cat logs/hello.stdout*", shows: "hello number 1"},
	{command: "drover alloc cp ./conf", then: "drover fs cat hello /local/conf/app.conf", shows: "^workers = 4$"},
	{command: "drover convert compose.yml", then: "drover job validate shop.nomad.hcl && cat shop.nomad.hcl",
		shows: "nginx"},
	{command: "drover convert -f storefront.yaml", then: "drover apply -f storefront-jobs/ --stack storefront",
		shows: "unchanged"},
	{command: "drover explain job.group.restart", prints: "attempts"},
	{command: "drover alloc logs greeter", prints: "^hello$"},
	{command: "drover alloc logs report", prints: "^42 orders"},
	{command: "drover alloc fs cat proxy", prints: `^listen \d+;`},
	{command: "drover exec billing", prints: "^correct-horse"},
	{command: "drover var revert app/db", then: "drover var get --item password app/db", shows: "^correct-horse$"},
	{command: "drover job plan --var count=4 cache", code: 1, prints: "distinct_hosts"},
	{command: "drover job plan --var tag=1.28 site", code: 1, prints: `nginx:1\.28`},
	{command: "drover context use prod", then: "drover context show", shows: "prod"},
	{command: "drover context use --none", then: "! drover context show"},

	// The tutorial.
	{command: "drover deploy --name web --port 8080", code: 1, prints: `listens .*\b80\b`},

	// The API.
	{command: curl + "'http://127.0.0.1:4646/v1/jobs?p", prints: `"ID": ?"web"`},
	{command: curl + "'http://127.0.0.1:4646/v1/nodes", prints: `"Name":"n3"`},
	{command: curl + "-G 'http://127.0.0.1:4646/v1/nodes", prints: `"Name":"n3"`},
	{command: "curl --unix-socket /run/drover.sock 'http://localhost/v1/jobs", prints: `"ID": ?"web"`},
	{command: "curl --unix-socket /run/drover.sock 'http://localhost/v1/event", prints: `"Topic":"Job"`},
	{command: curl + "-X PUT", then: "drover job list -o name", shows: "^docs$"},
	{command: curl + "-X DELETE", then: "! drover job status docs"},
	{command: "curl --cacert drover-ca.pem", prints: `"ID": ?"app"`},
	{command: "drover operator certificate list", prints: `drover\.example\.com.*valid`},
	{command: "drover ui", prints: `https://\S+#\S+`},

	// Images, volumes and the ingress.
	{command: "drover image import app.tar --name", then: "drover image list", shows: "team/app:1"},
	{command: "drover image info", prints: "sha256:"},
	{command: "drover image remove", then: "! drover image info team/app:1"},
	{command: "drover volume create uploads ", then: "drover volume list", shows: `^uploads .*\bn1\b.*pool`},
	{command: "drover volume move uploads ", then: "drover volume list", shows: `^uploads .*\b<node>\b`},
	{command: "drover volume move billing ", then: "drover volume list", shows: `^billing .*\b<node>\b.* 1/1`},
	{command: "drover volume update orders ", then: "drover volume list", shows: `^orders .*pool +200`},
	{command: "drover volume restore shop ", then: "drover volume snapshot list shop", shows: `^before-restore-`},
	{command: "drover volume import shop-copy ", prints: "Imported"},
	{command: "drover ingress list", prints: `shop\.example\.com`},
	{command: "drover ingress certificates", prints: `(shop|www)\.example\.com.*valid`},
	{command: "drover ingress test --client 10.1.2.3 http://wiki", prints: "entry point internal"},
	{command: "drover ingress test --client", prints: "shop"},
	{command: "drover ingress test http://example.com/blog", prints: `blog\.blog\[0\]`},
	{command: "drover service resolve web", prints: `^1\.web `},
	{command: "drover service why backend", prints: "ops/prometheus"},
	{command: "drover ingress test https", prints: "/admin"},
	{command: "drover ingress test https://private", prints: "requires a user name",
		then: "! " + curlPrivate + " && " + curlPrivate + " -u ann:correct-horse"},
	{command: "drover namespace apply --ingress-hosts '*", then: "drover namespace inspect shop", shows: "5432"},

	// Namespaces and access.
	{command: "drover namespace apply --restricted", then: "drover quota list", shows: "^shop "},
	{command: "drover quota status shop", prints: "4000 MHz"},
	{command: "drover invite --user", prints: "drover login "},
	{command: "drover invite --worker", prints: "drover join "},
	{command: "drover acl policy apply shop-dev", then: "drover acl policy info shop-dev", shows: `namespace "shop"`},
	{command: `drover --token "$TOKEN" var get`, code: 1, prints: "permission denied"},
	{command: "drover acl token create --name=ci", then: "drover acl token list", shows: `\bci\b`},

	// Operations.
	{command: "drover operator snapshot inspect --jobs", prints: "hello",
		then: "drover job delete hello"}, // so that the restore has a visible effect
	{command: "drover operator snapshot restore", then: helloRunning, shows: "^1$"},
	{command: "drover operator recovery-code", prints: "^dr1-"},
	{command: "drover operator network set-config --default-mode bridge", then: "drover operator network get-config",
		shows: "bridge"},
	{command: "drover operator scheduler set-config --scheduler", then: getScheduler, shows: "binpack"},
	{command: "drover operator scheduler set-config --preempt", then: getScheduler, shows: "^Preemption.*service"},
	{command: "drover operator debug", then: "tar tf drover-debug-*", shows: "n3"},
	{command: "drover operator raft list-peers", prints: "leader",
		then: "leader=$(drover operator api /v1/status/leader)"},
	{command: "drover operator raft transfer-leadership",
		then: `[ "$(drover operator api /v1/status/leader)" != "${leader:?}" ]`},
	{command: "curl -s --cacert drover-ca.pem -H \"Authorization", prints: `^drover_nodes\{status="ready"\} 3$`},
	{command: "drover events", prints: "hello"},
	{command: "drover events -f"},
	{command: "drover server members", prints: `^n3\b.*alive`},
	{command: "drover node pool apply", then: "drover node pool list -o name | wc -l", shows: "^3$"},
	{command: "drover node eligibility --disable n1", then: n1Eligible, shows: "^ineligible$"},
	{command: "drover node eligibility --enable n1", then: n1Eligible, shows: "^eligible$"},
	{command: "drover node drain --dry-run n1", then: n1Eligible, shows: "^eligible$"},
	{command: "drover node drain --detach n1", then: n1Eligible, shows: "^ineligible$"},
}

func outcomeOf(c command) (found outcome) {
	code := c.code()
	for _, o := range outcomes {
		if strings.HasPrefix(code, o.command) && len(o.command) > len(found.command) {
			found = o
		}
	}
	return found
}
