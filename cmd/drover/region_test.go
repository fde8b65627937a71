package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// regionLab has secure clusters of one machine each, in virtual time. Its administrator has logged in to them as the
// contexts c0, c1 and so on, and uses c0.
type regionLab struct {
	*remote
	clusters []*agenttest.Cluster
}

func withRegionLab(t *testing.T, regions []string, f func(t *testing.T, lab *regionLab)) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		network := simnet.New(simnet.Options{})
		lab := &regionLab{remote: &remote{t: t, host: network.Host("10.0.8.8")}}
		lab.admin = lab.laptop()
		defer time.Sleep(time.Minute) // for the probes of dead servers

		for i, region := range regions {
			c := agenttest.New(t, t.TempDir(), agenttest.Options{
				Clients: 1, Net: network, Subnet: fmt.Sprintf("10.%d.0", i+1), Idle: true,
				Membership: func(int) *agent.Membership { return &agent.Membership{} },
			})
			defer c.Close()
			c.Nodes[0].Region = region
			c.Nodes[0].Start()

			lab.clusters = append(lab.clusters, c)
			lab.admin.must(fmt.Sprintf("login 10.%d.0.1 --name c%d --token %s", i+1, i, lab.inviteAdmin(i)))
		}

		time.Sleep(20 * time.Second)
		lab.admin.must("context use c0")
		f(t, lab)
	})
}

func (lab *regionLab) inviteAdmin(cluster int) (token string) {
	c := lab.clusters[cluster]
	c.Eventually(time.Minute, func() error {
		i, err := c.Nodes[0].Root().Invite(lab.t.Context(),
			&api.InvitationRequest{Role: state.RoleUser, User: "admin", Policies: []string{"management"}})
		if err == nil {
			token = i.Token
		}
		return err
	})
	return token
}

// group puts the administrator's first two contexts in a group, without pairing their clusters.
func (lab *regionLab) group() {
	lab.admin.must("context set c0 --group prod --region eu")
	lab.admin.must("context set c1 --group prod --region us")
}

// freeze makes a cluster hang until thaw is called.
func (lab *regionLab) freeze(cluster int) (thaw func()) {
	c := lab.clusters[cluster]
	c.Net.Freeze(c.Nodes[0].Host)
	return func() {
		c.Net.Thaw(c.Nodes[0].Host)
		time.Sleep(30 * time.Second)
	}
}

// prints checks that a command succeeds, and that its output matches a regular expression.
func (l *laptop) prints(line, pattern string) {
	l.r.t.Helper()
	matchOutput(l.r.t, l.must(line), pattern)
}

func matchOutput(t *testing.T, out, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(out) {
		t.Errorf("the output does not match %q:\n%s", pattern, out)
	}
}

func TestRegionPair(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	withRegionLab(t, []string{"eu", "us", "us"}, func(t *testing.T, lab *regionLab) {
		admin := lab.admin
		const statuses = "region list -t {{.Name}}={{.Status}},{{.Context}}"
		admin.expect("region pair c0 c0", 1, "same cluster")
		admin.expect("region pair c1 c2", 1, `both clusters are named "us"`)

		// Neither side stores anything unless both can.
		admin.must("context set weak --address https://10.2.0.1:4646 --ca-cert " +
			admin.file("ca.pem", admin.must("--context c1 operator ca cert")) + " --token " +
			admin.must("--context c1 acl token create --policy viewer -t {{.SecretID}}"))
		admin.expect("region pair c0 weak", 1, "context weak", "permission denied")
		admin.prints(statuses, "^eu=local,c0\n$")

		for range 2 {
			admin.prints("region pair c0 c1", `Paired regions "eu" and "us"`)
			admin.prints(statuses, "^eu=local,c0\nus=connected,c1\n$")
		}
		admin.expect("region rename ap", 1, "unpair")

		// A cluster with the name of another region does not take over its context.
		admin.expect("region pair c0 c2", 1, `cannot both be for region "us"`)
		admin.expect("--context c2 region rename ap", 0, "workload identities", "quotas", "${node.region}")
		admin.must("region pair c2 c1")
		admin.prints(statuses, "^eu=local,c0\nap=unpaired,c2\nus=connected,c1\n$")

		// A peer without a context makes a list incomplete.
		admin.must("context delete c2")
		x := admin.expect("--region * node list", 2, "region ap: you have no credentials")
		matchOutput(t, x.out, `(?m)^eu .*\nus `)

		// One side unpairs alone, and pairing again completes what is left.
		admin.must("--region us region unpair eu")
		admin.expect("--region us region unpair eu", 1, "not a peer")
		admin.must("region pair c1 c0")
		admin.prints(statuses, "us=connected")

		defer lab.freeze(1)()
		admin.must("region unpair us")
		admin.prints(statuses, "us=unpaired")
	})
}

func TestRegionLogin(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		lab.group()
		invite := func() string {
			x := lab.admin.expect("--region * invite --user alice --policy developer", 0, "eu: ", "us: ")
			return strings.TrimPrefix(x.out, "drover ")
		}
		const address = "node list -t {{.Address}}"

		both, line := lab.laptop(), invite()
		both.prints(line, "(?s)region eu as alice.*region us as alice")
		both.prints(line, "(?s)Already.*Already")
		both.prints(address, "10.1.0.1")
		both.prints("--region us "+address, "10.2.0.1")
		both.expect("--region ap "+address, 1, `no credentials for region "ap"`)
		lab.laptop().expect(line, 1, "used up", "eu and us")

		// A login does not replace a context that has the name of a region.
		both.must(invite())
		both.prints("context list -o name", "^eu\neu-2\nus\nus-2\n$")

		for dead, alive := range []string{"us", "eu"} {
			late, line := lab.laptop(), invite()
			thaw := lab.freeze(dead)
			late.expect(line, 0, "keeps the invitation")
			late.prints("region list -o name", "^"+alive+"\n")
			both.must("--region " + alive + " job list")

			thaw()
			for range 2 {
				late.prints("--region * "+address, "^10.1.0.1\n10.2.0.1\n$")
			}
		}
	})
}

func TestRegionCredentialsStayApart(t *testing.T) {
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		lab.group()
		admin := lab.admin
		const self = " acl token self -t {{.Name}}"
		token := strings.TrimSpace(admin.must("acl token create --name other --policy viewer -t {{.SecretID}}"))

		admin.expect("--region us --token "+token+self, 1, "not sent to region us")
		admin.expect("--region us --address https://10.1.0.1:4646"+self, 1, `is in region "eu"`)
		admin.must("--region * --token " + token + " node list")

		admin.env["DROVER_TOKEN"], admin.env["NOMAD_REGION"] = token, "global"
		admin.env["DROVER_CACERT"] = admin.must("operator ca cert")
		admin.prints(self, "other")
		admin.prints("--region us"+self, "admin")
		for _, name := range []string{"DROVER_TOKEN", "DROVER_CACERT", "NOMAD_REGION"} {
			delete(admin.env, name)
		}

		value := admin.must("--region * acl token create --name pipeline --policy ci -t {{.Credentials}}")
		ci := lab.laptop("DROVER_CREDENTIALS", value)
		ci.prints("--region us"+self, "pipeline")
		ci.prints("--region * job list", "No jobs")
		ci.prints("context list", "No contexts")
		lab.laptop("DROVER_CREDENTIALS", value[:40]).expect("job list", 1, "DROVER_CREDENTIALS", "incomplete")
		admin.prints("--region * acl token delete pipeline", "^eu: Revoked.*\nus: Revoked")
		ci.expect("--region * job list", 1, "region eu", "region us")

		// A new login keeps the context's place in the group.
		admin.must("login 10.1.0.1 --name c0 --token " + lab.inviteAdmin(0))
		admin.must("--region us job list")

		// A cluster that takes another region's name gets neither its context nor its requests.
		_, err := lab.clusters[0].Nodes[0].Root().RenameRegion(t.Context(), &api.RenameRegionRequest{Name: "us"},
			api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		admin.expect("job list", 1, "context set c0 --region=us")
		admin.expect("context set c0 --region=us", 1, "cannot both be")
		admin.prints("--region us node list -t {{.Address}}", "10.2.0.1")

		admin.expect("--region us region rename ap", 0, "Warning")
		admin.prints("--region ap node list -t {{.Address}}", "10.2.0.1")
	})
}

func TestRegionLists(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		lab.group()
		admin := lab.admin
		admin.must("job run --detach " + admin.file("a.hcl", jobSpec("shop", "service", 1, "")))
		admin.must("--region us job run --detach " + admin.file("b.hcl", jobSpec("blog", "service", 1, "")))
		time.Sleep(time.Minute)

		admin.prints("--region * job list", `^Region +ID .*\neu +shop .*\nus +blog .*\n$`)
		admin.prints("--region * job list -o name", "^eu/shop\nus/blog\n$")
		admin.prints("--region * ps blog", `^Region .*\nus .*\n$`)
		admin.prints("--region * node list -q", "^eu/.*\nus/.*\n$")
		admin.prints("--region * service list", "^No services")
		admin.prints("--region * health", `^Region +Health\neu +Cluster is healthy(?s:.*)\nus +Cluster is healthy`)
		admin.expect("--region * ps nothing", 1, "region eu", "region us")

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, watch := admin.start(ctx, "--region * job list --watch")
		time.Sleep(time.Second)

		thaw := lab.freeze(0)
		for _, list := range []string{"job list", "ps", "node list", "service list", "health"} {
			start := time.Now()
			x := admin.expect("--region * "+list, 2, "region eu: no response within 3s", "incomplete")
			matchOutput(t, x.out, `^Region .*\n(us .*\n)*$`)
			if took := time.Since(start); took > 5*time.Second {
				t.Errorf("%s took %s", list, took)
			}
		}

		var jobs []struct{ Region, ID string }
		x := admin.expect("--region * job list --json", 2, "region eu")
		if err := json.Unmarshal([]byte(x.out), &jobs); err != nil || fmt.Sprint(jobs) != "[{us blog}]" {
			t.Errorf("%v in\n%s", err, x.out)
		}

		cancel()
		matchOutput(t, watch().out, `(?s)eu +shop.*region eu: no response`)
		thaw()
	})
}

func TestRegionWrites(t *testing.T) {
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		lab.group()
		admin := lab.admin

		admin.stdin = "secret"
		admin.prints("--region * var put db password=- -t {{.Region}}={{.Items.password}}", "^eu=secret\nus=secret\n$")
		admin.stdin = `node { policy = "read" }`
		admin.prints("--region * acl policy apply nodes -", "(?s)eu: Saved policy.*us: Saved policy")

		image, err := os.ReadFile("testdata/app-1.tar")
		if err != nil {
			t.Fatal(err)
		}
		admin.stdin = string(image)
		admin.prints("--region * image import -", "(?s)eu: Imported.*us: Imported")

		defer lab.freeze(0)()
		x := admin.expect("--region * namespace apply shop", 1, "Error: region eu", "1 of 2 regions")
		matchOutput(t, x.out, "^us: Saved namespace")
		admin.expect("--region * job restart shop", 1, "one region at a time", "eu, us")
	})
}

func TestRegionSelection(t *testing.T) {
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		admin := lab.admin
		admin.must("region pair c0 c1")
		const address = " node list -t {{.Address}}"

		// The region that pairing has saved does not apply to the address of another cluster.
		other := "--address https://10.2.0.1:4646 --ca-cert " +
			admin.file("ca.pem", admin.must("--region us operator ca cert")) + " --token " +
			admin.must("--region us acl token create --policy viewer -t {{.SecretID}}")
		admin.prints(other+address, "10.2.0.1")
		admin.expect("--region * "+other+address, 2, "region eu: you have no credentials")

		// A variable does not redirect a command that names its context.
		admin.env["DROVER_REGION"] = "us"
		admin.prints(address, "10.2.0.1")
		admin.expect("--context c0"+address, 1, `DROVER_REGION or NOMAD_REGION selects region "us"`)
		admin.prints("--context c0 --region us"+address, "10.2.0.1")
		delete(admin.env, "DROVER_REGION")

		// Every way to select a region uses the namespace of the current context.
		admin.must("--region * namespace apply --isolated=false shop")
		admin.must("context set c0 --namespace shop")
		admin.must("--region * var put db password=secret")
		admin.prints("--region us var get db -t {{.Namespace}}", "^shop")

		// A region that hangs delays the status of another copy by no more than its time limit.
		const regions = "multiregion {\nregion \"eu\" {}\nregion \"us\" {}\n}\ntype ="
		spec := strings.Replace(jobSpec("a", "batch", 1, ""), "type =", regions, 1)
		admin.must("job run " + admin.file("a.hcl", spec))
		defer lab.freeze(1)()
		start := time.Now()
		admin.prints("job status a", "us +unknown")
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("job status took %s", took)
		}

		admin.prints("region unpair us", "still include it.*context set c1 --group ''")
	})
}

func TestListNamesRegionWithoutLeader(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		r.Nodes[1].Die()
		r.Nodes[2].Die()
		time.Sleep(10 * time.Second)

		r.admin.expect("--region * job list", 1, "region global: its servers have no leader")
		time.Sleep(time.Minute) // for the probes of dead servers
	})
}
