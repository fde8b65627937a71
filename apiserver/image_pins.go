package apiserver

import (
	"context"
	"encoding/json"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

const (
	// pinTimeout limits all queries of a request. It is shorter than the route's timeout.
	pinTimeout = 25 * time.Second
	// nodeQueryTimeout limits the wait for the nodes. It is longer than a node's wait for a registry.
	nodeQueryTimeout = 6 * time.Second
)

// pinEnvelope is api.JobPinRequest with the jobs still in JSON.
type pinEnvelope struct {
	Jobs        []json.RawMessage
	Pin, Stack  string
	Project     string
	Group, Task string
	Variables   []api.Variable
	Logins      []api.PendingLogin
}

// pinJobs resolves tags for a caller who may submit the jobs. It sends a registry only what their nodes would send.
func pinJobs(c *call, body *pinEnvelope) (*api.JobPinResponse, error) {
	if err := checkPinMode(body.Pin); err != nil {
		return nil, err
	}

	req := &api.JobPinRequest{
		Pin: body.Pin, Stack: body.Stack, Project: body.Project, Group: body.Group, Task: body.Task,
		Logins: body.Logins,
	}
	var size state.ApplySize
	for _, raw := range body.Jobs {
		job, _, err := c.parseJob(raw, "")
		if err != nil {
			return nil, err
		}
		if err := size.Add(job); err != nil {
			return nil, applyError(err)
		}
		req.Jobs = append(req.Jobs, job)
	}

	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	ctx, cancel := context.WithTimeout(c.ctx, pinTimeout)
	defer cancel()
	resolver := c.resolver(ctx, snap, c.authVariables(snap, body.Variables))
	out, err := resolver.Pin(ctx, req)
	if err != nil || req.Pin == api.PinOff {
		return out, err
	}

	// The submission that follows has little time to ask for the platforms.
	describeCtx, cancelDescribe := context.WithTimeout(ctx, describeTimeout)
	defer cancelDescribe()
	resolver.WithLoginsOf(req).Describe(describeCtx, &c.s.platforms, time.Now(), req.Jobs...)
	return out, nil
}

// resolver returns a resolver that asks registries with the caller's restrictions.
func (c *call) resolver(
	ctx context.Context, snap *state.Snapshot, variable func(namespace, path string) map[string]string,
) *pinning.Resolver {
	return &pinning.Resolver{
		Snapshot: snap, Variable: variable, Login: c.s.usableLogin, Query: c.queryRegistry,
		Render: func(j *state.Job, t templates.Template, read templates.Read) (templates.Rendered, error) {
			if c.s.b.Render == nil { // the agent does not confine templates
				return t.Render(ctx, read)
			}
			return c.s.b.Render(ctx, templates.Owner{Namespace: j.Namespace, Job: j.ID}, t, read)
		},
	}
}

// ownResolver returns a resolver for stored jobs, which needs no request.
func (s *Server) ownResolver(ctx context.Context, snap *state.Snapshot) *pinning.Resolver {
	return s.ownCall(ctx).resolver(ctx, snap, func(namespace, path string) map[string]string {
		if v := snap.Variable(namespace, path); v != nil {
			if plain, err := s.decryptVariable(snap, v); err == nil { // drover health reports the others
				return plain.Items
			}
		}
		return nil
	})
}

// findNewer looks for newer builds of pinned images.
func (s *Server) findNewer(ctx context.Context, r *pinning.Resolver, uses []images.Use) []images.CheckResult {
	results := r.Check(ctx, uses)

	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	r.MarkSameBuilds(ctx, &s.platforms, time.Now(), results)
	return results
}

// authVariables returns a function that reads the variables of auth blocks. It audits each once, because a request can
// send it to a registry without leaving a job behind.
func (c *call) authVariables(snap *state.Snapshot, pending []api.Variable) func(string, string) map[string]string {
	known := map[string]map[string]string{}
	for _, v := range pending {
		known[v.Namespace+"/"+v.Path] = v.Items
	}

	return func(namespace, path string) map[string]string {
		name := namespace + "/" + path
		if v := snap.Variable(namespace, path); v != nil && known[name] == nil {
			if plain, err := c.s.decryptVariable(snap, v); err == nil { // the node reports the others
				c.audit("variable "+name, nil)
				known[name] = plain.Items
			}
		}
		return known[name]
	}
}

// queryRegistry asks a registry from this server. If that settles nothing or is slow, it also asks from nodes that
// could run the group, because only they may have the registry's network, CA certificate, mirrors or credentials.
func (c *call) queryRegistry(
	ctx context.Context, j *state.Job, g *state.TaskGroup, q api.ImageQuestion,
) api.ImageAnswer {
	ctx, cancel := context.WithCancel(c.confineDownloads(ctx, j.Namespace))
	defer cancel()
	settled := func(a api.ImageAnswer) bool { return a.Error == "" || (a.Code != "" && q.Auth != nil) }

	var answer api.ImageAnswer
	answered := make(chan struct{})
	go func() { // ends with ctx
		defer close(answered)
		err := c.s.b.Panics.Do(panics.API, func() error {
			answer = c.s.queryRegistry(ctx, q)
			return nil
		})
		if err != nil {
			answer = api.ImageAnswer{Image: q.Image, Error: err.Error()}
		}
		if settled(answer) {
			cancel()
		}
	}()
	select {
	case <-answered:
	case <-time.After(ownQueryLead):
	}

	others := c.queryNodes(ctx, j, g, q, settled)
	if n := len(others); n > 0 && settled(others[n-1]) {
		return others[n-1]
	}

	<-answered
	for _, got := range others {
		hasBetterReason := answer.Code == "" && (answer.Cause == "" || got.Code != "" || got.Cause != "")
		if !settled(answer) && hasBetterReason {
			answer = got
		}
	}
	return answer
}

// queryNodes asks nodes in turn, until an answer is settled.
func (c *call) queryNodes(
	ctx context.Context, j *state.Job, g *state.TaskGroup, q api.ImageQuestion, settled func(api.ImageAnswer) bool,
) (answers []api.ImageAnswer) {
	if ctx.Err() != nil || c.s.b.Decider.Suits == nil {
		return nil
	}
	snap := c.s.b.State.Snapshot()
	nodes := pinning.Nodes(snap, j, c.s.b.Decider.Suits(snap, j, g))

	ctx, cancel := context.WithTimeout(ctx, nodeQueryTimeout)
	defer cancel()
	req := nodeRegistryRequest(q, netguard.FromContext(ctx))
	for _, n := range nodes {
		node, err := c.s.nodes.At("http://" + n.PeerAddr)
		if err != nil || n.ID == c.s.self().NodeID {
			continue
		}
		got, err := node.NodeQueryRegistry(ctx, req)
		if err != nil { // the other answers stand
			continue
		}
		answers = append(answers, *got)
		if settled(*got) {
			break
		}
	}
	return answers
}

// queryRegistry asks a registry from this agent.
func (s *Server) queryRegistry(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	if s.b.ResolveImages == nil {
		return api.ImageAnswer{Image: q.Image, Error: "this agent cannot query registries"}
	}
	return s.b.ResolveImages(ctx, []api.ImageQuestion{q})[0]
}

// nodeRegistryRequest passes the restrictions of guard, which may be nil, on to a node.
func nodeRegistryRequest(q api.ImageQuestion, guard *netguard.Guard) *api.NodeRegistryRequest {
	req := &api.NodeRegistryRequest{Question: q}
	if guard == nil {
		return req
	}

	req.Confined, req.Pods, req.Nodes = true, guard.Pods, guard.Nodes
	registry := url.URL{Host: q.Login}
	if q.Login == "" {
		registry.Host = taskconfig.RegistryOf(q.Image)
	}
	own, _ := strconv.ParseUint(registry.Port(), 10, 16) // 0 if it has a default port
	for _, port := range []uint16{uint16(own), 80, 443} {
		if guard.CheckPort(netip.AddrPortFrom(netip.Addr{}, port)) != nil {
			req.ProtectedPorts = append(req.ProtectedPorts, port)
		}
	}
	return req
}

// guardOf is the inverse of nodeRegistryRequest.
func guardOf(req *api.NodeRegistryRequest) *netguard.Guard {
	if !req.Confined {
		return nil
	}
	return &netguard.Guard{Pods: req.Pods, Nodes: req.Nodes, CheckPort: func(to netip.AddrPort) error {
		if slices.Contains(req.ProtectedPorts, to.Port()) {
			return netguard.ErrInternal
		}
		return nil
	}}
}

func protoQueryRegistry(c *call, req *api.NodeRegistryRequest) (*api.ImageAnswer, error) {
	return new(c.s.queryRegistry(netguard.NewContext(c.ctx, guardOf(req)), req.Question)), nil
}

// resolveQuestions serves the routes that resolve tags on the receiving agent. A server adds the namespace's logins for
// a caller who may submit jobs there.
func (c *call) resolveQuestions(questions []api.ImageQuestion) ([]api.ImageAnswer, error) {
	hasLogins := c.s.b.State != nil && c.grant.Allows(api.CapSubmitJob, c.opts.namespace)
	for i, q := range questions {
		questions[i].Local = nil // it could name the task of another namespace
		if c.grant.Allows(api.CapReadJob, c.opts.namespace) || hasLogins {
			questions[i].Namespace = c.opts.namespace
		}
		if !hasLogins || len(q.Auth) > 0 || q.Login != "" {
			continue
		}
		login, err := c.s.usableLogin(c.opts.namespace, taskconfig.RegistryOf(q.Image))
		if err != nil {
			return nil, err
		}
		questions[i].Auth = login.Block()
	}
	return c.s.b.ResolveImages(c.downloadContext(), questions), nil
}
