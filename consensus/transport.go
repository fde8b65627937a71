package consensus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// ContextDialer may be implemented by a Config.Transport, so that Close need not wait for a dial to an unreachable
// host.
type ContextDialer interface {
	// DialContext connects to another server's transport.
	DialContext(ctx context.Context, addr raft.ServerAddress) (net.Conn, error)
}

// transport extends Raft's network transport. It resolves addresses by server ID and tracks each follower's replication
// progress, which Raft does not expose.
type transport struct {
	*raft.NetworkTransport
	cfg      Config
	streams  *streamLayer
	requests chan raft.RPC
	raft     atomic.Pointer[raft.Raft] // nil while raft is starting
	// set while Raft restarts on this transport, so that its shutdown does not close it
	keepOpen     atomic.Bool
	heartbeatSem chan struct{} // semaphore that is held while a heartbeat is handled

	mu    sync.Mutex
	peers map[raft.ServerID]progress
}

// progress is a follower's replication state as of its last response.
type progress struct {
	last     uint64    // last index in its log
	when     time.Time // time of the response
	commit   uint64    // the leader's commit index when the request was sent
	caughtUp bool      // it had every entry that was committed at the previous request
}

var (
	_ raft.Transport             = (*transport)(nil)
	_ raft.WithPreVote           = (*transport)(nil)
	_ raft.WithClose             = (*transport)(nil)
	_ raft.ServerAddressProvider = (*transport)(nil)
)

func newTransport(cfg Config) *transport {
	t := &transport{cfg: cfg, streams: newStreamLayer(cfg), peers: map[raft.ServerID]progress{}}
	t.heartbeatSem = make(chan struct{}, 1)
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider: t,
		Logger:                transportLogger{cfg.Logger.Named("net"), t.streams.closing},
		Stream:                t.streams,
		MaxPool:               maxPooledConns,
		Timeout:               cfg.RPCTimeout,
	})
	t.requests = make(chan raft.RPC)
	go t.filterRequests() // ends when the transport is closed
	return t
}

// Consumer returns the requests that Raft may handle.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *transport) filterRequests() {
	closed := t.streams.closing.Done()
	for {
		select {
		case <-closed:
			return
		case rpc := <-t.NetworkTransport.Consumer():
			if t.refuse(rpc) {
				continue
			}
			select {
			case t.requests <- rpc:
			case <-closed:
			}
		}
	}
}

// refuse responds with an error and returns true if the sender must not affect this server. Raft itself follows any
// leader with a high enough term, and lets it replace the log.
func (t *transport) refuse(rpc raft.RPC) bool {
	request, ok := rpc.Command.(raft.WithRPCHeader)
	if !ok || t.cfg.AcceptNonMember == nil {
		return false
	}

	sender := raft.ServerID(request.GetRPCHeader().ID)
	isMember := slices.ContainsFunc(t.servers(), func(s raft.Server) bool { return s.ID == sender })
	if isMember || t.cfg.AcceptNonMember(string(sender)) {
		return false
	}
	rpc.Respond(nil, fmt.Errorf("server %s: %w", sender, ErrNoSuchServer))
	return true
}

// servers returns the latest configuration, which is empty while Raft is starting.
func (t *transport) servers() []raft.Server {
	if r := t.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// SetHeartbeatHandler sets the fast path for heartbeats, which runs concurrently with Raft's main goroutine.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if t.refuse(rpc) {
			return
		}
		t.heartbeatSem <- struct{}{}
		defer func() { <-t.heartbeatSem }()
		handle(rpc)
	})
}

// Close is called by Raft at shutdown. Raft ignores later heartbeats but does not wait for one in progress, which may
// still write a term to the store, so Close waits for it.
func (t *transport) Close() error {
	t.heartbeatSem <- struct{}{}
	<-t.heartbeatSem
	if t.keepOpen.Load() {
		return nil
	}
	return t.NetworkTransport.Close()
}

// closeAll closes the transport and all of its connections, pooled or not.
func (t *transport) closeAll() error {
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	return errors.Join(err, t.streams.closeAll())
}

// ServerAddr returns the current address of a server. It never returns a former address that another server has taken,
// because Raft would count that server's votes twice.
func (t *transport) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if addr := t.advertised(id); addr != "" {
		if string(id) != t.cfg.NodeID && addr == t.LocalAddr() {
			addr = raft.ServerAddress(unknownAddress(string(id)))
		}
		return addr, nil
	}

	servers := t.servers()
	for _, s := range servers {
		if s.ID != id {
			continue
		}
		if slices.ContainsFunc(servers, func(other raft.Server) bool { return t.advertised(other.ID) == s.Address }) {
			return raft.ServerAddress(unknownAddress(string(id))), nil // after an error, Raft would dial s.Address
		}
		return s.Address, nil
	}
	return "", fmt.Errorf("find address of server %s: %w", id, ErrNoSuchServer)
}

// advertised returns the address that a server has last advertised, or "".
func (t *transport) advertised(id raft.ServerID) raft.ServerAddress {
	if string(id) == t.cfg.NodeID {
		return raft.ServerAddress(t.streams.Addr().String())
	}
	if t.cfg.AddressOf != nil {
		if addr, ok := t.cfg.AddressOf(string(id)); ok {
			return raft.ServerAddress(addr)
		}
	}
	return ""
}

// AppendEntries sends entries or a heartbeat and records the follower's progress.
func (t *transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	args.Entries = args.Entries[:entriesThatFit(args.Entries)] // Raft sees the shorter slice and sends the rest next
	var commit uint64
	if r := t.raft.Load(); r != nil {
		commit = r.CommitIndex()
	}
	if err := t.NetworkTransport.AppendEntries(id, target, args, resp); err != nil {
		return err
	}
	if !resp.Success {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.peers[id]
	// Compare with the commit index of the previous request, because under load the latest entries are always in
	// flight.
	fresh := time.Since(before.when) < t.cfg.HeartbeatTimeout
	t.peers[id] = progress{
		last: resp.LastLog, when: time.Now(), commit: commit,
		caughtUp: fresh && before.commit > 0 && resp.LastLog >= before.commit,
	}
	return nil
}

// progressOf returns the last known replication progress of a server.
func (t *transport) progressOf(id string) progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[raft.ServerID(id)]
}

// streamLayer wraps the caller's stream layer and tracks every open connection. Raft's transport does not close
// accepted or pooled connections, but a stalled server must disconnect immediately.
type streamLayer struct {
	raft.StreamLayer
	addr       net.Addr
	peerClosed chan struct{} // signaled when a peer closes an inbound connection
	closing    context.Context
	cancel     context.CancelFunc
	suspended  atomic.Pointer[error] // see suspendingStore

	mu          sync.Mutex
	conns       map[*stream]struct{}
	dialCtx     context.Context // canceled by closing and by disconnect
	cancelDials context.CancelFunc
	once        sync.Once
	err         error
}

// address is a net.Addr whose host may be a DNS name.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

func newStreamLayer(cfg Config) *streamLayer {
	s := &streamLayer{StreamLayer: cfg.Transport, addr: cfg.Transport.Addr(), peerClosed: make(chan struct{}, 1),
		conns: map[*stream]struct{}{}}
	if cfg.Address != "" {
		s.addr = address(cfg.Address)
	}
	s.closing, s.cancel = context.WithCancel(context.Background())
	s.dialCtx, s.cancelDials = context.WithCancel(s.closing)
	return s
}

// Addr returns the advertised address of this server.
func (s *streamLayer) Addr() net.Addr { return s.addr }

// Close stops listening and closes every connection.
func (s *streamLayer) Close() error { return s.closeAll() }

func (s *streamLayer) closeAll() error {
	s.once.Do(func() {
		s.cancel()
		s.err = s.StreamLayer.Close()
	})
	s.disconnect()
	return s.err
}

// disconnect closes every connection and cancels every dial, but keeps listening.
func (s *streamLayer) disconnect() {
	s.mu.Lock()
	open := s.conns
	s.conns = map[*stream]struct{}{}
	s.cancelDials()
	s.dialCtx, s.cancelDials = context.WithCancel(s.closing)
	s.mu.Unlock()
	for c := range open {
		_ = c.Conn.Close() // the connection is discarded either way
	}
}

// Accept returns the next inbound connection.
func (s *streamLayer) Accept() (net.Conn, error) {
	c, err := s.StreamLayer.Accept()
	for err == nil && s.suspension() != nil { // Raft would log an error and back off
		_ = c.Close() // the connection is discarded either way
		c, err = s.StreamLayer.Accept()
	}
	if err != nil {
		return nil, err
	}
	st, err := s.track(c)
	if err != nil {
		return nil, err
	}
	return &acceptedStream{stream: st, peerClosed: s.peerClosed}, nil
}

// Dial connects to another server.
func (s *streamLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.closing.Err() != nil || s.suspension() != nil {
		return nil, net.ErrClosed
	}
	c, err := s.dial(addr, timeout)
	if err != nil {
		return nil, fmt.Errorf("dial raft server at %s: %w", addr, err)
	}
	st, err := s.track(c)
	if err != nil {
		return nil, err
	}
	return st, nil
}

func (s *streamLayer) dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	d, ok := s.StreamLayer.(ContextDialer)
	if !ok {
		return s.StreamLayer.Dial(addr, timeout)
	}
	s.mu.Lock()
	ctx := s.dialCtx
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return d.DialContext(ctx, addr)
}

func (s *streamLayer) track(c net.Conn) (*stream, error) {
	st := &stream{Conn: c, layer: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing.Err() != nil || s.suspension() != nil {
		_ = c.Close() // the connection is discarded either way
		return nil, net.ErrClosed
	}
	s.conns[st] = struct{}{}
	return st, nil
}

// stream is a tracked connection.
type stream struct {
	net.Conn
	layer *streamLayer
}

// Close closes the connection and stops tracking it.
func (st *stream) Close() error {
	st.layer.mu.Lock()
	delete(st.layer.conns, st)
	st.layer.mu.Unlock()
	return st.Conn.Close()
}
