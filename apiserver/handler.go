package apiserver

import (
	"fmt"
	"maps"
	"runtime"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// handler serves a route. An error returned before the first byte is written becomes the response.
type handler func(c *call) error

// handlers maps route names to their handlers.
type handlers map[string]handler

// route is an entry of the route table with its handler.
type route struct {
	api.Route
	parameters []string // api.Route.Parameters
	handler    handler
	admission  admission
	userWrite  bool // see isUserWrite
}

// routes pairs every entry of the route table with its handler. A new resource needs a line here and in api.Routes.
func routes() ([]route, error) {
	all := handlers{}
	for _, group := range []handlers{
		jobHandlers(),
		versionTagHandlers(),
		submissionHandlers(),
		dispatchHandlers(),
		stackHandlers(),
		stackSourceHandlers(),
		applicationHandlers(),
		releaseHandlers(),
		allocHandlers(),
		logHandlers(),
		serviceHandlers(),
		ingressHandlers(),
		certificateHandlers(),
		nodeHandlers(),
		nodePoolHandlers(),
		restartHandlers(),
		alertHandlers(),
		backupHandlers(),
		backupRestoreHandlers(),
		logConfigHandlers(),
		upgradeHandlers(),
		deploymentHandlers(),
		evaluationHandlers(),
		imageHandlers(),
		registryHandlers(),
		volumeHandlers(),
		csiHandlers(),
		volumeDataHandlers(),
		revertDataHandlers(),
		eventHandlers(),
		searchHandlers(),
		fileHandlers(),
		execHandlers(),
		portForwardHandlers(),
		statsHandlers(),
		overviewHandlers(),
		capacityHandlers(),
		topologyHandlers(),
		siteHandlers(), regionHandlers(),
		uiHandlers(),
		agentHandlers(),
		doctorHandlers(),
		peerSiteHandlers(),
		metricsHandlers(),
		operatorHandlers(),
		networkHandlers(),
		snapshotHandlers(),
		recoveryHandlers(),
		peerNodeHandlers(),
		peerImageHandlers(),
		peerBackupHandlers(),
		peerServerHandlers(),
		trustHandlers(),
		removalHandlers(),
		aclHandlers(),
		accessHandlers(),
		namespaceHandlers(),
		quotaHandlers(),
		auditHandlers(),
		oneTimeHandlers(),
		ssoHandlers(),
		identityHandlers(),
		variableHandlers(),
	} {
		maps.Copy(all, group)
	}
	var out []route
	for _, r := range api.Routes() {
		if all[r.Name] == nil {
			return nil, fmt.Errorf("route %s has no handler", r.Name)
		}
		if err := checkPeerRule(&r); err != nil {
			return nil, err
		}
		admission, err := admissionOf(&r)
		if err != nil {
			return nil, err
		}
		out = append(out, route{Route: r, parameters: r.Parameters(), handler: all[r.Name], admission: admission,
			userWrite: isUserWrite(&r)})
		delete(all, r.Name)
	}
	for name := range all {
		return nil, fmt.Errorf("handler %s has no route", name)
	}
	return out, nil
}

// read returns a handler that responds from a snapshot. watch specifies what a blocking query waits for, and is nil for
// routes that do not block.
func read[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	cached := readCachedList(fn, watch)
	plain := respond(func(c *call) (T, error) {
		snap, err := c.snapshot(watch)
		if err != nil {
			var zero T
			return zero, err
		}
		c.index = snap.Index()
		return fn(c, snap)
	})
	return func(c *call) error {
		// Lists of jobs and applications have further fields for a caller who may read the jobs.
		lacksDetails := c.rt.Capability == api.CapListJobs && !c.grant.Everywhere(api.CapReadJob)
		isShared := c.canSeeAll() && !lacksDetails && c.sharesResponses()
		if c.rt.List && watch != nil && c.acceptsGzip() && isShared {
			return cached(c)
		}
		return plain(c)
	}
}

// respond returns a handler that sends the result of fn as JSON.
func respond[T any](fn func(c *call) (T, error)) handler {
	return func(c *call) error {
		failsFast, err := c.asksToFailFast()
		if err != nil {
			return err
		}

		v, err := fn(c)
		if err == nil && failsFast {
			err = c.failFast(v)
		}
		if err != nil {
			return err
		}
		return c.reply(v)
	}
}

// withBody is like respond, but first decodes a user's request body.
func withBody[Req, T any](fn func(c *call, req *Req) (T, error)) handler {
	return respond(func(c *call) (T, error) {
		req, err := decodeUser[Req](c)
		if err != nil {
			var zero T
			return zero, err
		}
		return fn(c, req)
	})
}

// withPeerBody is like respond, but first decodes another agent's request body.
func withPeerBody[Req, T any](fn func(c *call, req *Req) (T, error)) handler {
	return respond(func(c *call) (T, error) {
		req := new(Req)
		if err := c.decodePeer(req); err != nil {
			var zero T
			return zero, err
		}
		return fn(c, req)
	})
}

// decodePeer decodes another agent's request body and rejects one that claims to come from a different node.
func (c *call) decodePeer(req any) (err error) {
	c.s.codec.do(func() { err = decodeLenient(c.body, req) })
	if err == nil && c.rt.Peer == api.PeerSelf {
		return c.checkSender(senderOf(req))
	}
	return err
}

// codecLimiter limits how many peer requests and responses are decoded or encoded concurrently. Without it, thousands
// of polling nodes could delay Raft's heartbeats beyond the election timeout.
type codecLimiter chan struct{}

func newCodecLimiter() codecLimiter { return make(codecLimiter, max(2, runtime.GOMAXPROCS(0))) }

// do waits for a free slot and runs work, which must not block.
func (l codecLimiter) do(work func()) {
	l <- struct{}{}
	defer func() { <-l }()
	work()
}
