package server

import (
	"fmt"
	"maps"
	"runtime"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// handler answers a route. An error returned before the first byte is sent to the caller.
type handler func(c *call) error

// handlers are the handlers of some routes by route name.
type handlers map[string]handler

// route is a row of the table with its handler.
type route struct {
	api.Route
	parameters []string // api.Route.Parameters
	handler    handler
}

// routes joins the table with the handlers; each row must have one. A new noun adds its line here and in api.Routes.
func routes() ([]route, error) {
	all := handlers{}
	for _, some := range []handlers{
		jobHandlers(),
		versionTagHandlers(),
		submissionHandlers(),
		runHandlers(),
		stackHandlers(),
		allocHandlers(),
		logHandlers(),
		serviceHandlers(),
		ingressHandlers(),
		certificateHandlers(),
		nodeHandlers(),
		nodePoolHandlers(),
		deploymentHandlers(),
		imageHandlers(),
		volumeHandlers(),
		eventHandlers(),
		searchHandlers(),
		fileHandlers(),
		execHandlers(),
		portForwardHandlers(),
		statsHandlers(),
		overviewHandlers(),
		roomHandlers(),
		topologyHandlers(),
		uiHandlers(),
		agentHandlers(),
		doctorHandlers(),
		metricsHandlers(),
		operatorHandlers(),
		networkHandlers(),
		snapshotHandlers(),
		recoveryHandlers(),
		peerNodeHandlers(),
		peerImageHandlers(),
		peerServerHandlers(),
		trustHandlers(),
		removalHandlers(),
		aclHandlers(),
		accessHandlers(),
		namespaceHandlers(),
		quotaHandlers(),
		auditHandlers(),
		oneTimeHandlers(),
		variableHandlers(),
	} {
		maps.Copy(all, some)
	}
	var out []route
	for _, r := range api.Routes() {
		if all[r.Name] == nil {
			return nil, fmt.Errorf("route %s has no handler", r.Name)
		}
		if err := checkPeerRule(&r); err != nil {
			return nil, err
		}
		out = append(out, route{Route: r, parameters: r.Parameters(), handler: all[r.Name]})
		delete(all, r.Name)
	}
	for name := range all {
		return nil, fmt.Errorf("handler %s has no route", name)
	}
	return out, nil
}

// read answers from a snapshot. watch says what a blocking read waits for; nil for routes that do not block.
func read[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	shared := readCachedList(fn, watch)
	plain := answer(func(c *call) (T, error) {
		snap, err := c.snapshot(watch)
		if err != nil {
			var none T
			return none, err
		}
		c.index = snap.Index()
		return fn(c, snap)
	})
	return func(c *call) error {
		if c.rt.List && watch != nil && c.takesZip() && c.seesAll() {
			return shared(c)
		}
		return plain(c)
	}
}

// answer answers with a value.
func answer[T any](fn func(c *call) (T, error)) handler {
	return func(c *call) error {
		v, err := fn(c)
		if err != nil {
			return err
		}
		return c.reply(v)
	}
}

// take decodes a user's body and answers with a value.
func take[Req, T any](fn func(c *call, req *Req) (T, error)) handler {
	return answer(func(c *call) (T, error) {
		req, err := decodeUser[Req](c)
		if err != nil {
			var none T
			return none, err
		}
		return fn(c, req)
	})
}

// takePeer decodes another agent's body and answers with a value.
func takePeer[Req, T any](fn func(c *call, req *Req) (T, error)) handler {
	return answer(func(c *call) (T, error) {
		req := new(Req)
		if err := c.decodePeer(req); err != nil {
			var none T
			return none, err
		}
		return fn(c, req)
	})
}

// decodePeer decodes another agent's body, and refuses one that speaks for another node.
func (c *call) decodePeer(req any) (err error) {
	c.s.turns.take(func() { err = decodeLenient(c.body, req) })
	if err == nil && c.rt.Peer == api.PeerSelf {
		return c.speaksFor(senderOf(req))
	}
	return err
}

// turns limits how many bodies and answers of other agents are decoded and encoded at a time: when thousands of nodes
// poll at once, Raft's heartbeats would otherwise wait behind them for longer than a leader may be silent.
type turns chan struct{}

func newTurns() turns { return make(turns, max(2, runtime.GOMAXPROCS(0))) }

// take waits for a turn and does the work, which must not block.
func (t turns) take(work func()) {
	t <- struct{}{}
	defer func() { <-t }()
	work()
}
