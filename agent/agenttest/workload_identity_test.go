package agenttest

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// identityJob returns a job whose task has the default identity and one for a third party.
func identityJob(id string) *state.Job {
	j := Job(id, 1)
	j.TaskGroups[0].Tasks[0].Identities = []state.WorkloadIdentity{
		{Name: state.DefaultIdentity, Env: true, File: true},
		{Name: "vault", Audience: []string{"vault.io"}, File: true, TTL: time.Minute},
	}
	return j
}

// awaitTask waits for a running task of a job or of one of its runs.
func (c *Cluster) awaitTask(job, task string) (spec runtime.TaskSpec) {
	c.t.Helper()
	c.Eventually(2*time.Minute, func() error {
		for _, n := range c.Nodes {
			for _, id := range n.Machine.Running() {
				spec, _ = n.Machine.Spec(id)
				if id.Task == task && (spec.Env["NOMAD_JOB_ID"] == job || spec.Env["NOMAD_JOB_PARENT_ID"] == job) {
					return nil
				}
			}
		}
		return fmt.Errorf("task %s of job %s is not running", task, job)
	})
	return spec
}

func (c *Cluster) secretFile(spec runtime.TaskSpec, name string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(spec.Dirs.Secrets, name))
	if err != nil {
		c.t.Fatal(err)
	}
	return string(text)
}

// bearer returns a client that sends a token to an agent.
func (c *Cluster) bearer(via *Node, token string) *api.Client {
	cl, err := api.New(api.Config{Addr: "http://" + via.Host.IP() + ":4646", Token: token,
		Dial: func(ctx context.Context, _, a string) (net.Conn, error) { return c.admin.Dial(ctx, a) }})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// verifyAsThirdParty checks a token against the published keys, with the standard library only.
func verifyAsThirdParty(ctx context.Context, via *api.Client, token string) (keyID string, claims map[string]any,
	err error) {
	set, err := via.JWKS(ctx)
	if err != nil {
		return "", nil, err
	}
	decode := func(text string) []byte {
		data, _ := base64.RawURLEncoding.DecodeString(text)
		return data
	}
	parts := strings.Split(token, ".")
	var header struct{ Alg, Kid string }
	if err := errors.Join(json.Unmarshal(decode(parts[0]), &header), json.Unmarshal(decode(parts[1]),
		&claims)); err != nil {
		return "", nil, err
	}
	i := slices.IndexFunc(set.Keys, func(k api.JWK) bool { return k.ID == header.Kid && k.Algorithm == header.Alg })
	if i < 0 {
		return "", nil, fmt.Errorf("key %+v is not published", header)
	}
	if exp, ok := claims["exp"].(float64); ok && int64(exp) <= time.Now().Unix() {
		return "", nil, errors.New("the token has expired")
	}
	key := &rsa.PublicKey{N: new(big.Int).SetBytes(decode(set.Keys[i].Modulus)),
		E: int(new(big.Int).SetBytes(decode(set.Keys[i].Exponent)).Int64())}
	sum := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	return header.Kid, claims, rsa.VerifyPKCS1v15(key, crypto.SHA256, sum[:], decode(parts[2]))
}

func servicesErr(ctx context.Context, cl *api.Client) error {
	_, _, err := cl.Services(ctx, api.QueryOptions{})
	return err
}

func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, api.ErrForbidden) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a refusal with %q", err, text)
	}
}

func TestIdentityClaims(t *testing.T) {
	const issuer = "https://drover.example.com"
	o := Options{Servers: 1, Clients: 1, Config: func(_ int, c *config.Config) { c.Server.OIDCIssuer = issuer }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		via := c.Nodes[1]
		if err := c.Run(via, identityJob("web")); err != nil {
			t.Fatal(err)
		}
		task := c.awaitTask("web", "t")
		if token := task.Env["NOMAD_TOKEN"]; token != c.secretFile(task, "nomad_token") || !task.Secret ||
			task.Env["NOMAD_TOKEN_vault"] != "" {
			t.Errorf("environment: %v", task.Env)
		}
		for file, name := range map[string]string{"nomad_token": "default", "nomad_vault.jwt": "vault"} {
			_, got, err := verifyAsThirdParty(t.Context(), via.API, c.secretFile(task, file))
			if err != nil {
				t.Fatal(err)
			}
			want := map[string]any{"nomad_namespace": "default", "nomad_job_id": "web", "nomad_task": "t",
				"nomad_allocation_id": task.ID.AllocID, "sub": "global:default:web:g:t:" + name, "iss": issuer,
				"aud": "nomadproject.io", "iat": got["iat"], "nbf": 946684800.0, "jti": got["jti"]}
			if name == "vault" {
				want["aud"], want["nbf"], want["exp"] = "vault.io", got["iat"], got["iat"].(float64)+60
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("claims:\n%v, want\n%v", got, want)
			}
		}
		discovery, err := via.API.OIDCConfiguration(t.Context())
		if err != nil || discovery.Issuer != issuer || discovery.JWKS != issuer+"/.well-known/jwks.json" {
			t.Errorf("%+v, %v", discovery, err)
		}
		c.wantOnlyInSecrets(t, task.Env["NOMAD_TOKEN"][len(task.Env["NOMAD_TOKEN"])-100:])
	})
}

// TestIdentityInOpenCluster checks that a task is limited to its permissions also where a worker would otherwise serve
// the request without asking a server.
func TestIdentityInOpenCluster(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		ctx, worker := t.Context(), c.Nodes[1]
		if err := c.Run(worker, onNode(identityJob("web"), worker)); err != nil {
			t.Fatal(err)
		}
		task := c.awaitTask("web", "t")
		own := c.bearer(worker, task.Env["NOMAD_TOKEN"])
		if err := servicesErr(ctx, own); err != nil {
			t.Error(err)
		}
		restart := func(cl *api.Client) error {
			_, err := cl.RestartAllocation(ctx, task.ID.AllocID, "", api.WriteOptions{})
			return err
		}
		wantRefusal(t, restart(own), "requires alloc-lifecycle")
		wantRefusal(t, restart(c.bearer(worker, "eyJh.b.c")), "malformed")
		p := &state.ACLPolicy{Name: "p", JobACL: &state.JobACL{Namespace: "default", JobID: "web"},
			Namespaces: []state.NamespaceRule{{Name: "default", Access: state.AccessWrite}}}
		if _, err := worker.API.PutACLPolicy(ctx, p, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := restart(own); err != nil {
			t.Error(err)
		}
	})
}

func (c *workerCluster) registerAsRoot(job *state.Job) {
	c.t.Helper()
	if _, err := c.root.RegisterJob(c.t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

func TestWorkloadPermissions(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ctx, none := t.Context(), api.QueryOptions{}
		job := identityJob("report")
		job.Type, job.ParameterizedJob = state.JobTypeBatch, &state.ParameterizedJob{Payload: "optional"}
		g := &job.TaskGroups[0]
		g.Tasks = append(g.Tasks, g.Tasks[0])
		g.Tasks[1].Name = "sibling"
		c.registerAsRoot(job)
		nightly := identityJob("nightly")
		nightly.Type, nightly.Periodic = state.JobTypeBatch, &state.Periodic{Spec: "* * * * *", Enabled: true}
		c.registerAsRoot(nightly)
		if _, err := c.root.DispatchJob(ctx, "report", &api.DispatchRequest{}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		paths := []string{"app/db", "nomad/jobs/nightly", "nomad/jobs/report", "nomad/jobs/report/g/sibling"}
		for _, path := range paths {
			if _, err := c.root.PutVariable(ctx, path, map[string]string{"a": "b"}, nil,
				api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"report", "nightly"} {
			p := &state.ACLPolicy{Name: id, JobACL: &state.JobACL{Namespace: "default", JobID: id, Group: "g",
				Task: "t"},
				Namespaces: []state.NamespaceRule{{Name: "*", Variables: []state.VariableRule{
					{Path: "app/*", Capabilities: []string{state.VariableRead}}}}}}
			if _, err := c.root.PutACLPolicy(ctx, p, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		for who, want := range map[[2]string][]string{
			{"report", "t"}: {paths[0], paths[2]}, {"report", "sibling"}: paths[2:], {"nightly", "t"}: paths[:2],
		} {
			cl := c.bearer(c.victim, c.awaitTask(who[0], who[1]).Env["NOMAD_TOKEN"])
			if listed, _, err := cl.Variables(ctx, none); err != nil || len(listed) != len(want) {
				t.Errorf("%v lists %v, %v", who, listed, err)
			}
			for _, path := range paths {
				if _, _, err := cl.Variable(ctx, path, nil, none); (err == nil) != slices.Contains(want, path) {
					t.Errorf("%v reads %s: %v", who, path, err)
				}
				_, err := cl.PutVariable(ctx, path, map[string]string{"a": "c"}, nil, api.WriteOptions{})
				wantRefusal(t, err, "may not write")
			}
			_, _, err := cl.Jobs(ctx, none)
			wantRefusal(t, err, "requires list-jobs")
			_, _, err = cl.Nodes(ctx, none)
			wantRefusal(t, err, "requires node:read")
			_, _, err = cl.Services(ctx, api.QueryOptions{Namespace: "shop"})
			wantRefusal(t, err, "requires read-job")
			if err := servicesErr(ctx, cl); err != nil {
				t.Error(err)
			}
		}
		actor := fmt.Sprintf("workload default/report/g/t (%.8s)", c.awaitTask("report", "t").ID.AllocID)
		c.Eventually(10*time.Second, func() error {
			log, err := c.root.Audit(ctx, api.AuditRequest{})
			if err == nil && !slices.ContainsFunc(log.Lines, func(l api.AuditLine) bool {
				return l.Actor == actor && l.Object == "variable default/app/db" && l.Error == ""
			}) {
				err = fmt.Errorf("the audit log does not name %s: %+v", actor, log.Lines)
			}
			return err
		})
	})
}

func TestInvalidIdentities(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ctx, job := t.Context(), onNode(identityJob("web"), c.victim)
		spec := &job.TaskGroups[0].Tasks[0]
		spec.Identities = append(spec.Identities,
			state.WorkloadIdentity{Name: "api", Audience: []string{state.APIAudience}, File: true, TTL: time.Minute})
		c.registerAsRoot(job)
		task := c.awaitTask("web", "t")
		try := func(token string) error { return servicesErr(ctx, c.bearer(c.thief, token)) }
		token, expiring := task.Env["NOMAD_TOKEN"], c.secretFile(task, "nomad_api.jwt")
		if err := errors.Join(try(token), try(expiring)); err != nil {
			t.Fatal(err)
		}
		parts, encode := strings.Split(token, "."), base64.RawURLEncoding.EncodeToString
		wantRefusal(t, try(encode([]byte(`{"alg":"none"}`))+"."+parts[1]+"."), "not signed")
		wantRefusal(t, try(parts[0]+"."+strings.Split(expiring, ".")[1]+"."+parts[2]), "signature is wrong")
		wantRefusal(t, try(c.secretFile(task, "nomad_vault.jwt")), "audience")
		time.Sleep(time.Minute)
		wantRefusal(t, try(expiring), "expired")
		if err := try(c.secretFile(task, "nomad_api.jwt")); err != nil {
			t.Errorf("the renewed token: %v", err)
		}

		req := api.IdentityRequest{NodeID: c.victim.ID(), AllocID: task.ID.AllocID, Task: "t", Name: "vault"}
		sign := func(as *Node, req api.IdentityRequest) error {
			_, err := c.peer(as, c.leader).NodeIdentity(ctx, &req)
			return err
		}
		if err := sign(c.victim, req); err != nil {
			t.Error(err)
		}
		wantRefusal(t, sign(c.thief, req), "")
		asItself, undeclared := req, req
		asItself.NodeID, undeclared.Name = c.thief.ID(), "other"
		wantRefusal(t, sign(c.thief, asItself), "is not running on node")
		wantRefusal(t, sign(c.victim, undeclared), "has no identity")

		_, meta, err := c.bearer(c.thief, token).Variables(ctx, api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		stop := time.AfterFunc(5*time.Second, func() {
			if _, err := c.root.StopJob(ctx, "web", false, api.WriteOptions{}); err != nil {
				t.Error(err)
			}
		})
		defer stop.Stop()
		_, _, err = c.bearer(c.thief, token).Variables(ctx, api.QueryOptions{Index: meta.Index})
		wantRefusal(t, err, "") // the blocking query ends with the allocation
		wantRefusal(t, try(token), "is not running")
		wantRefusal(t, sign(c.victim, req), "is not running")
	})
}

// TestSigningKeyRotation checks that a task and a third party are not disturbed by a rotation or a restore, and that
// the old key disappears after the last allocation that used it.
func TestSigningKeyRotation(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ctx, public := t.Context(), c.bearer(c.thief, "")
		c.registerAsRoot(identityJob("web"))
		task := c.awaitTask("web", "t")
		var keyID string
		undisturbed := func() (err error) {
			keyID, _, err = verifyAsThirdParty(ctx, public, c.secretFile(task, "nomad_vault.jwt"))
			return errors.Join(err, servicesErr(ctx, c.bearer(c.thief, task.Env["NOMAD_TOKEN"])))
		}
		wantKeys := func(n int) error {
			set, err := public.JWKS(ctx)
			if err == nil && len(set.Keys) != n {
				err = fmt.Errorf("%d keys are published, want %d", len(set.Keys), n)
			}
			return err
		}
		c.Eventually(10*time.Second, undisturbed)
		first := keyID
		r, _, err := c.root.SaveSnapshot(ctx, false)
		if err != nil {
			t.Fatal(err)
		}
		backup, err := io.ReadAll(r)
		if _, rotateErr := c.root.RotateKeyring(ctx, api.WriteOptions{}); err != nil || rotateErr != nil {
			t.Fatal(err, rotateErr, r.Close())
		}
		for minute := 1; minute <= 11; minute++ {
			time.Sleep(time.Minute)
			if err := errors.Join(undisturbed(), wantKeys(2)); err != nil || minute != 10 &&
				(keyID == first) != (minute < 10) {
				t.Fatalf("after %d minutes: key %s, at first %s: %v", minute, keyID, first, err)
			}
		}
		if _, err := c.root.RestoreSnapshot(ctx, bytes.NewReader(backup), int64(len(backup))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if err := undisturbed(); err != nil || keyID == first || c.Starts() != 1 {
			t.Fatalf("after the restore: key %s, %d starts, %v", keyID, c.Starts(), err)
		}
		if _, err := c.root.StopJob(ctx, "web", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error { return wantKeys(1) })
	})
}

// TestIdentityAfterReboot checks that a task whose node reboots without a server starts with a valid token once there
// is one.
func TestIdentityAfterReboot(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		if err := c.Run(worker, onNode(identityJob("web"), worker)); err != nil {
			t.Fatal(err)
		}
		before := c.awaitTask("web", "t")
		time.Sleep(5 * time.Second)
		server.Crash()
		worker.Die()
		allocDir := filepath.Dir(before.Dirs.Alloc) // a real reboot clears what is in memory
		if err := errors.Join(os.RemoveAll(before.Dirs.Secrets),
			os.RemoveAll(filepath.Join(allocDir, ".redact/secrets"))); err != nil {
			t.Fatal(err)
		}
		worker.Restart()
		time.Sleep(20 * time.Second)
		if c.Tasks() != 0 {
			t.Fatal("the task started without a token")
		}
		server.Restart()
		after := c.awaitTask("web", "t")
		c.Eventually(30*time.Second, func() error {
			return servicesErr(t.Context(), c.bearer(worker, c.secretFile(after, "nomad_token")))
		})
	})
}
