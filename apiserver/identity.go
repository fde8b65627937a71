package apiserver

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/identity"
	"github.com/drover-io/drover/state"
)

func identityHandlers() handlers {
	return handlers{
		"identity.jwks":          respond(readJWKS),
		"identity.discovery":     respond(readOIDCConfiguration),
		"node-protocol.identity": withPeerBody(signIdentity),
	}
}

func readJWKS(c *call) (*api.JWKS, error) {
	out := &api.JWKS{Keys: []api.JWK{}}
	encode := base64.RawURLEncoding.EncodeToString
	for _, row := range c.s.b.State.Snapshot().SigningKeys() {
		key, err := c.s.signing.Public(row)
		if err != nil {
			return nil, err
		}
		out.Keys = append(out.Keys, api.JWK{Use: "sig", Type: "RSA", ID: row.ID, Algorithm: identity.Algorithm,
			Modulus: encode(key.N.Bytes()), Exponent: encode(big.NewInt(int64(key.E)).Bytes())})
	}
	return out, nil
}

func readOIDCConfiguration(c *call) (*api.OIDCConfiguration, error) {
	issuer := c.s.b.Issuer
	if issuer == "" {
		return nil, api.NewError(api.CodeNotFound, "set server.oidc_issuer on all servers, or use "+api.JWKSPath,
			"OpenID Connect discovery is disabled, because the server has no issuer")
	}
	return &api.OIDCConfiguration{
		Issuer: issuer, JWKS: strings.TrimSuffix(issuer, "/") + api.JWKSPath, Algorithms: []string{identity.Algorithm},
		ResponseTypes: []string{"id_token"}, SubjectTypes: []string{"public"},
	}, nil
}

// signIdentity issues a token. It serves only the node of the task's allocation, and only identities that the task's
// job declares.
func signIdentity(c *call, req *api.IdentityRequest) (*api.IdentityResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	if !snap.MayRun(a) || a.NodeID != req.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %.100s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	job := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	declared := declaredIdentity(job, a.TaskGroup, req)
	if declared == nil {
		return nil, api.NewError(api.CodeForbidden, "", "task %.100q has no identity %.100q", req.Task, req.Name)
	}
	key, err := c.signingKey()
	if err != nil {
		return nil, err
	}
	token, err := c.s.signing.Sign(key, identity.NewClaims(identity.Request{Issuer: c.s.b.Issuer,
		Region: c.s.self().Region, Job: job, Alloc: a, Task: req.Task, Identity: declared}, c.s.date()))
	return &api.IdentityResponse{Token: token}, err
}

// declaredIdentity returns the requested identity, or nil. job may be nil.
func declaredIdentity(job *state.Job, group string, req *api.IdentityRequest) *state.WorkloadIdentity {
	if job == nil || job.Group(group) == nil || job.Group(group).Task(req.Task) == nil {
		return nil
	}
	all := job.Group(group).Task(req.Task).Identities
	if i := slices.IndexFunc(all, func(w state.WorkloadIdentity) bool { return w.Name == req.Name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// signingKey returns the key that signs tokens. The cluster's first token creates it.
func (c *call) signingKey() (*state.DataKey, error) {
	active := func() *state.DataKey { return c.s.b.State.Snapshot().ActiveSigningKey(c.s.b.Now()) }
	if key := active(); key != nil {
		return key, nil
	}
	// Generating a key is slow, and all tasks of the first job ask at the same time.
	select {
	case c.s.firstSigningKey <- struct{}{}:
		defer func() { <-c.s.firstSigningKey }()
	case <-c.ctx.Done():
		return nil, c.ctx.Err()
	}
	if active() == nil {
		if err := c.rotateKeys(""); err != nil {
			return nil, err
		}
	}
	if key := active(); key != nil {
		return key, nil
	}
	return nil, api.NewError(api.CodeUnavailable, "try again", "the cluster has no signing key yet")
}

// rotateKeys creates a data key and a signing key.
func (c *call) rotateKeys(requestID string) error {
	signingKey, err := identity.NewKey()
	if err != nil {
		return err
	}

	after := ""
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		after = key.ID
	}
	return c.rotateDataKey(requestID, after, signingKey)
}

// workloadGrant returns the permissions of a caller who has sent a workload identity.
func (s *Server) workloadGrant(snap *state.Snapshot, token string) grant {
	w, err := s.signing.Authenticate(snap, token, s.date())
	if err != nil {
		return grant{Rights: &auth.Rights{}, invalidToken: true, identityErr: err}
	}
	return grant{Rights: s.aclCache.Workload(snap, w.Selector()), workload: w}
}

// workloadView describes a workload identity as if it were an ACL token.
func workloadView(snap *state.Snapshot, w *identity.Workload) api.ACLTokenView {
	v := api.ACLTokenView{AccessorID: w.AllocID, Name: w.Name(), Type: state.TokenClient,
		CreateTime: w.IssuedAt.Time().UTC()}
	if w.Expiry != nil {
		v.ExpirationTime = new(w.Expiry.Time().UTC())
	}
	for p := range auth.WorkloadPolicies(snap, w.Selector()) {
		v.Policies = append(v.Policies, p.Name)
	}
	return v
}

func (c *call) readsServices() bool {
	return c.rt.Name == "service.list" || c.rt.Name == "service.read"
}

// readsOwnServices reports whether a task reads services that it needs no policy for. As in checkAccess, a list without
// a namespace covers all that the task can see if that excludes the default one.
func (c *call) readsOwnServices() bool {
	w := c.grant.workload
	if w == nil || !c.readsServices() || !c.grant.Services(w.Namespace) {
		return false
	}
	list := c.rt.Scope == api.ScopeFilter
	if list && !c.query.Has("namespace") && !c.grant.Services(c.opts.namespace) {
		c.opts.namespace = api.AllNamespaces
	}
	return c.opts.namespace == w.Namespace || list && c.opts.namespace == api.AllNamespaces
}

// ServeTasks serves the tasks of this node through the middleware layer, until ctx is done. The remote address of a
// connection must name its task.
func (s *Server) ServeTasks(ctx context.Context, l net.Listener, layer func(http.Handler) http.Handler) error {
	return s.serve(ctx, s.limitTasks(l), s.requireToken(s.withReservation(layer(s.tasks))), &s.taskConns)
}

// requireToken rejects the requests of tasks that the anonymous policy or an open cluster would otherwise allow.
func (s *Server) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token := credential(r.Header); token != "" && (s.b.Secure() || identity.IsToken(token)) {
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.Header().Set(api.HeaderError, api.CodeForbidden)
		w.WriteHeader(http.StatusUnauthorized)
		_ = json.NewEncoder(w).Encode(api.NewError(api.CodeForbidden, // the task may have disconnected
			"add identity { env = true } to the task, and send $NOMAD_TOKEN in the header X-Nomad-Token",
			"the task API requires a token"))
	})
}
