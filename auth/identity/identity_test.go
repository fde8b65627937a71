package identity

import (
	"encoding/base64"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/drover-io/drover/state"
)

var signingKey = sync.OnceValue(func() []byte { return must(NewKey()) })

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// cluster has one running allocation, the signing key "current", and the data key "retired" without a signing key.
type cluster struct {
	t       *testing.T
	store   *state.Store
	keys    Keys
	request Request
	now     time.Time
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, store: state.NewStore(), now: time.Unix(1_800_000_000, 0)}
	c.apply(state.InitCluster{ClusterID: "c", Time: 1}, state.Lead{NodeID: "s1", Time: 2},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel},
		state.TurnDataKey{ID: "retired", Key: make([]byte, 32)},
		state.TurnDataKey{ID: "current", After: "retired", Key: make([]byte, 32), SigningKey: signingKey()},
		state.RegisterNode{Node: testNode()}, state.RegisterJob{Job: testJob()})

	snap := c.store.Snapshot()
	job := snap.Job("shop", "web")
	plan := state.ApplyPlan{
		Term: 1, Seed: [16]byte{1}, Nodes: []state.NodeRef{{ID: "n1", Generation: snap.Node("n1").Generation}},
		Records: []state.PlanRecord{{Namespace: "shop", JobID: "web", JobModifyIndex: job.JobModifyIndex,
			TaskGroup: "group", Index: []int{0}, Node: []int{0}}},
	}
	c.apply(plan)

	c.request = Request{Region: "eu", Job: job, Alloc: c.store.Snapshot().Alloc(state.AllocID(plan.Seed, 0)),
		Task: "task", Identity: &state.WorkloadIdentity{Name: state.DefaultIdentity, TTL: time.Hour}}
	return c
}

func testNode() *state.Node {
	return &state.Node{
		ID: "n1", Name: "n1", Datacenter: "dc1", NodePool: "default", Region: "global", HostIP: "192.0.2.1",
		PeerAddr: "n1:4647", HTTPAddr: "n1:4646", Level: state.MaxLevel, Boot: 1,
		Drivers: map[string]state.DriverInfo{"exec": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{CPU: 1000, MemoryMB: 1000, DiskMB: 1000, MinDynamicPort: 20000,
			MaxDynamicPort: 20099},
	}
}

func testJob() *state.Job {
	restart := state.RestartPolicy{Interval: time.Hour, Delay: time.Minute, Mode: state.RestartModeFail}
	return &state.Job{
		Namespace: "shop", ID: "web", Name: "web", Type: state.JobTypeService, Region: "global",
		Datacenters: []string{"*"}, NodePool: "default", Priority: 50,
		TaskGroups: []state.TaskGroup{{
			Name: "group", Count: 1, RestartPolicy: restart, EphemeralDisk: state.EphemeralDisk{SizeMB: 300},
			ReschedulePolicy: state.ReschedulePolicy{Delay: time.Minute, DelayFunction: state.DelayExponential,
				MaxDelay: time.Hour, Unlimited: true},
			Tasks: []state.Task{{
				Name: "task", Driver: "exec", Resources: state.Resources{CPU: 100, MemoryMB: 100},
				RestartPolicy: restart, LogConfig: state.LogConfig{MaxFiles: 1, MaxFileSizeMB: 1},
			}},
		}},
	}
}

func (c *cluster) apply(cmds ...state.Command) {
	c.t.Helper()
	for _, cmd := range cmds {
		if err, failed := c.store.ApplyCommand(c.store.Snapshot().Index()+1, 1, cmd).(error); failed {
			c.t.Fatalf("apply %T: %v", cmd, err)
		}
	}
}

// sign returns a token that is signed with the current key, but names the given one.
func (c *cluster) sign(keyID string, issued time.Time) string {
	return must(c.keys.Sign(&state.DataKey{ID: keyID, SigningKey: signingKey()}, NewClaims(c.request, issued)))
}

// expect checks that a token is rejected for a reason, or accepted if that is "".
func (c *cluster) expect(name, token, reason string) {
	c.t.Helper()
	_, err := c.keys.Authenticate(c.store.Snapshot(), token, c.now)
	if (err == nil) != (reason == "") || err != nil && !strings.Contains(err.Error(), reason) {
		c.t.Errorf("%s: got %v, want %q", name, err, reason)
	}
}

func TestSignatures(t *testing.T) {
	c := newCluster(t)
	valid := c.sign("current", c.now)
	parts := strings.Split(valid, ".")
	otherClaims := strings.Split(c.sign("current", c.now.Add(time.Hour)), ".")[1]
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","kid":"current"}`))

	key := jose.JSONWebKey{Key: must(c.keys.private(c.store.Snapshot().DataKey("current"))), KeyID: "current"}
	pss := jwt.Signed(must(jose.NewSigner(jose.SigningKey{Algorithm: jose.PS256, Key: key}, nil)))

	for _, tt := range []struct{ name, token, reason string }{
		{"valid", valid, ""},
		{"altered claims", parts[0] + "." + otherClaims + "." + parts[2], "signature is wrong"},
		{"unsigned", unsigned + "." + parts[1] + ".", "not signed with RS256"},
		{"another algorithm", must(pss.Claims(NewClaims(c.request, c.now)).Serialize()), "not signed with RS256"},
		{"truncated", parts[0], "malformed"},
		{"unknown key", c.sign("unknown", c.now), "another cluster"},
		{"retired key that is still cached", c.sign("retired", c.now), "retired"},
	} {
		c.expect(tt.name, tt.token, tt.reason)
	}
}

func TestExpiry(t *testing.T) {
	c := newCluster(t)
	for _, tt := range []struct {
		name     string
		ttl, age time.Duration
		reason   string
	}{
		{"in its last second", time.Hour, time.Hour - time.Second, ""},
		{"at its expiry", time.Hour, time.Hour, "expired"},
		{"without a TTL", 0, 10_000 * time.Hour, ""},
	} {
		c.request.Identity.TTL = tt.ttl
		c.expect(tt.name, c.sign("current", c.now.Add(-tt.age)), tt.reason)
	}
}

func TestWrongDateDoesNotExtendAToken(t *testing.T) {
	const year = 365 * 24 * time.Hour
	c := newCluster(t)
	c.apply(state.SetDates{Term: 1, Ahead: year, Time: c.now.UnixNano()})
	token := c.sign("current", c.now.Add(year))

	c.now = c.now.Add(time.Minute)
	c.apply(state.SetDates{Term: 1, Time: c.now.UnixNano()})
	c.expect("after the correction", token, "")

	c.now = c.now.Add(time.Hour)
	c.expect("after its TTL", token, "expired")
}

func TestAudience(t *testing.T) {
	c := newCluster(t)
	for audience, reason := range map[string]string{
		"vault " + state.APIAudience: "", "vault": "audience", "": "audience",
	} {
		c.request.Identity = &state.WorkloadIdentity{Name: "vault", Audience: strings.Fields(audience)}
		c.expect(audience, c.sign("current", c.now), reason)
	}
}

func TestTokenEndsWithItsAllocation(t *testing.T) {
	c := newCluster(t)
	token := c.sign("current", c.now)
	c.expect("running", token, "")

	c.apply(state.Report{Nodes: []state.NodeReport{{NodeID: "n1", Boot: 1, Seq: 1,
		Allocs: []state.AllocReport{{ID: c.request.Alloc.ID, Status: state.ClientComplete}}}}})
	c.expect("complete", token, "not running")

	c.request.Alloc = &state.Alloc{ID: "purged", AllocGroup: c.request.Alloc.AllocGroup}
	c.expect("purged", c.sign("current", c.now), "not running")
}

func TestTokenNamesItsTask(t *testing.T) {
	c := newCluster(t)
	for _, tt := range []struct{ id, parent, want string }{
		{"web", "", "web"},
		{"report/periodic-1", "report", "report"},
		{"web", "report", "web"},
	} {
		c.request.Job = &state.Job{ID: tt.id, ParentID: tt.parent}
		w := must(c.keys.Authenticate(c.store.Snapshot(), c.sign("current", c.now), c.now))

		want := state.JobACL{Namespace: "shop", JobID: tt.want, Group: "group", Task: "task"}
		if w.Selector() != want || w.Subject != "eu:shop:"+tt.want+":group:task:"+state.DefaultIdentity {
			t.Errorf("%+v: got %+v with the subject %s", tt, w.Selector(), w.Subject)
		}
	}
}

func TestIsToken(t *testing.T) {
	for credential, want := range map[string]bool{"eyJh.b.c": true, "eyJh.b": false, "a.b.c": false, "": false} {
		if got := IsToken(credential); got != want {
			t.Errorf("%q: got %t, want %t", credential, got, want)
		}
	}
}
