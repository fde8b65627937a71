package portholder

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/hostports"
)

const (
	// failureRetryInterval is the delay after a failure that another program has not caused.
	failureRetryInterval = 10 * time.Second
	// fileShare limits the sockets to a part of the open files that a process may have. The agent needs most of its
	// own, and the process has two sets of sockets during a change.
	fileShare = 4
)

// Config configures a Holder.
type Config struct {
	Dir      string // holds the control socket and the log; the process exits if it is removed
	Registry *hostports.Registry
	Log      hclog.Logger
	Changed  func() // called when the result of Ports changes; must not block; may be nil
}

// Claim lists the addresses at which the node wants to forward a port.
type Claim struct {
	Addrs []netip.Addr
	All   bool // also hold it on any other address, present or future
}

// Denial is why the node must not forward an endpoint.
type Denial int

// The reasons for a Denial.
const (
	Reserved Denial = iota + 1 // another program had it first, and keeps it until an operator hands it over
	Occupied                   // another socket is listening, and the node gets it once that is closed
)

// Holder holds the sockets of a node. It is safe for concurrent use.
type Holder struct {
	cfg        Config
	maxSockets int
	mayLaunch  atomic.Bool

	mu       sync.Mutex
	process  process
	sockets  map[Endpoint]int
	outdated bool // the process may have other sockets, or run another binary

	processErr error
	launchAt   time.Time // the earliest time to start a process again after processErr

	claims   map[hostports.Port]Claim
	retained map[int]bool
	denied   map[Endpoint]Denial
	seen     map[string]bool // the inodes of the listeners that the registry has been told about
	waiting  bool            // for another socket to be closed
	err      error
	failedAt time.Time
}

// Open adopts the sockets that the previous agent has held. They stay open until the first call of Hold.
func Open(cfg Config) *Holder {
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // fails only for an unknown resource

	h := &Holder{cfg: cfg, maxSockets: int(min(files.Cur, 1<<30) / fileShare), sockets: map[Endpoint]int{},
		outdated: true}
	h.process.daemon = daemon.Config{Command: Command, Exe: "/proc/self/exe", Dir: cfg.Dir,
		User: daemon.UserIfMapped(hostports.HolderUser)}

	fds, err := h.process.adopt()
	if err != nil {
		cfg.Log.Warn("cannot adopt the sockets of drover holder; binding the published ports again", "error", err)
	}
	for _, fd := range fds {
		if e, ok := endpointOf(fd); ok && !h.holds(e) {
			h.sockets[e] = fd
		} else {
			_ = unix.Close(fd) // nothing was written
		}
	}
	return h
}

// AllowProcess lets the next call of Hold or Retry start the process. Until then, new sockets close with the agent.
func (h *Holder) AllowProcess() { h.mayLaunch.Store(true) }

// Hold binds the claimed ports, and releases all others except for the retained numbers. It returns the endpoints that
// are other programs'. An endpoint that cannot be bound for any other reason is not among them, so that a job does not
// lose its traffic; see Retry and Fault. The arguments and the result must not be modified.
func (h *Holder) Hold(claims map[hostports.Port]Claim, retained map[int]bool) map[Endpoint]Denial {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.claims, h.retained = claims, retained
	h.reconcile()
	return h.denied
}

// Retry repeats what the last call of Hold has left undone, and reports whether its result has changed. The kernel
// sends no notification when a port becomes free.
func (h *Holder) Retry() (changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.denied == nil { // Hold has not been called
		return false
	}

	lacksProcess := h.mayLaunch.Load() && !h.outdated && len(h.sockets) > 0 && !h.process.isRunning()
	failed := h.err != nil && time.Since(h.failedAt) >= failureRetryInterval
	if !h.waiting && !lacksProcess && !failed {
		return false
	}
	h.outdated = h.outdated || lacksProcess

	before := h.denied
	h.reconcile()
	return !maps.Equal(before, h.denied)
}

// Fault describes why other programs may be able to take a port, or returns "".
func (h *Holder) Fault() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil {
		return ""
	}
	return "cannot keep other programs from taking published ports: " + strings.ReplaceAll(h.err.Error(), "\n", "; ")
}

// Ports returns the numbers of the ports that are held, in ascending order. h may be nil.
func (h *Holder) Ports() []int {
	if h == nil {
		return nil
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	return h.numbers()
}

func (h *Holder) numbers() (all []int) {
	for e := range h.sockets {
		all = append(all, e.Port.Number)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Close closes the agent's sockets, and leaves the process running with its copies.
func (h *Holder) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	closeAll(slices.Collect(maps.Values(h.sockets)))
	clear(h.sockets)

	conn := h.process.conn
	if conn == nil {
		return nil
	}
	h.process.conn = nil
	return conn.Close()
}

func (h *Holder) holds(e Endpoint) bool {
	_, found := h.sockets[e]
	return found
}

func (h *Holder) reconcile() {
	before := h.numbers()
	h.denied, h.waiting = map[Endpoint]Denial{}, false

	listeners, err := h.findListeners()
	wanted := map[Endpoint]bool{}
	for port, c := range h.claims {
		for _, addr := range h.choose(port, c, listeners[port]) {
			wanted[Endpoint{port, addr}] = true
		}
	}

	// A socket on one address and one on all exclude each other, so the process must close its copy first.
	h.release(wanted)
	h.updateProcess()
	bindErr := h.bindAll(wanted)
	h.updateProcess()

	if h.err = errors.Join(err, bindErr, h.processErr, h.recordOwnership()); h.err != nil {
		h.failedAt = time.Now()
	}
	if h.cfg.Changed != nil && !slices.Equal(before, h.numbers()) {
		h.cfg.Changed()
	}
}

// findListeners returns the sockets in the way of the claims that are not settled yet, and has their ports reserved.
func (h *Holder) findListeners() (map[hostports.Port][]hostports.Socket, error) {
	var ports []hostports.Port
	for port, c := range h.claims {
		if !h.isSettled(port, c) {
			ports = append(ports, port)
		}
	}
	sockets, err := hostports.Blocking(ports, everywhere)

	found, seen := map[hostports.Port][]hostports.Socket{}, map[string]bool{}
	var unseen []hostports.Socket
	for _, s := range sockets {
		if c := h.claims[s.Port]; !c.All && !slices.ContainsFunc(c.Addrs, s.Blocks) {
			continue
		}
		found[s.Port], seen[s.Inode] = append(found[s.Port], s), true
		if !h.seen[s.Inode] {
			unseen = append(unseen, s)
		}
	}
	h.seen = seen
	return found, errors.Join(err, h.cfg.Registry.Reserve(unseen))
}

// isSettled reports whether each address of a claim is either held or reserved.
func (h *Holder) isSettled(port hostports.Port, c Claim) bool {
	if c.All && !h.isReserved(port, everywhere) {
		return h.holds(Endpoint{port, everywhere})
	}
	return !slices.ContainsFunc(c.Addrs, func(addr netip.Addr) bool {
		return !h.holds(Endpoint{port, addr}) && !h.isReserved(port, addr)
	})
}

func (h *Holder) isReserved(port hostports.Port, addr netip.Addr) bool {
	return h.cfg.Registry.Owner(port, addr) != ""
}

// choose returns the addresses at which to hold a port, and denies the others of its claim.
func (h *Holder) choose(port hostports.Port, c Claim, listeners []hostports.Socket) (addrs []netip.Addr) {
	if c.All && !h.isReserved(port, everywhere) {
		if len(listeners) == 0 || h.holds(Endpoint{port, everywhere}) {
			return []netip.Addr{everywhere}
		}
		h.waiting = true
	}

	for _, addr := range c.Addrs {
		e := Endpoint{port, addr}
		blocks := func(s hostports.Socket) bool { return s.Blocks(addr) }
		switch {
		case h.isReserved(port, addr):
			h.denied[e] = Reserved
		case !h.holds(e) && slices.ContainsFunc(listeners, blocks):
			h.denied[e], h.waiting = Occupied, true
		default:
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// release closes the sockets that are neither wanted nor retained.
func (h *Holder) release(wanted map[Endpoint]bool) {
	for e, fd := range h.sockets {
		_, claimed := h.claims[e.Port]
		retained := !claimed && h.retained[e.Port.Number] && !h.isReserved(e.Port, e.Addr)
		if !wanted[e] && !retained {
			_ = unix.Close(fd) // nothing was written
			delete(h.sockets, e)
			h.outdated = true
		}
	}
}

// bindAll binds the sockets that are missing, and returns one of the errors.
func (h *Holder) bindAll(wanted map[Endpoint]bool) (failure error) {
	for e := range wanted {
		if h.holds(e) {
			continue
		}
		if len(h.sockets) >= h.maxSockets {
			return fmt.Errorf("they need %d sockets: raise the agent's limit of open files (LimitNOFILE) to %d",
				len(wanted), fileShare*len(wanted))
		}

		switch fd, err := bind(e); {
		case err == nil:
			h.sockets[e], h.outdated = fd, true
		case errors.Is(err, unix.EADDRINUSE): // by a connection that does not allow reuse, and excludes others too
			h.waiting = true
		default:
			failure = err
		}
	}
	return failure
}

func (h *Holder) updateProcess() {
	if !h.outdated {
		return
	}
	if h.process.conn == nil && !h.mayLaunch.Load() {
		h.outdated = false
		return
	}
	if h.process.conn == nil && len(h.sockets) > 0 && time.Now().Before(h.launchAt) {
		return
	}

	h.processErr = nil
	if err := h.process.update(slices.Collect(maps.Values(h.sockets))); err != nil {
		h.processErr = fmt.Errorf("drover holder has failed: %w; its log is %s", err, h.process.daemon.LogFile())
		h.launchAt = time.Now().Add(failureRetryInterval)
	}
	h.outdated = h.processErr != nil
}

// recordOwnership lets the node get its ports back after a reboot, even if another program starts first.
func (h *Holder) recordOwnership() error {
	var held []hostports.Port
	for e := range h.sockets {
		held = append(held, e.Port)
	}

	return h.cfg.Registry.Own(hostports.Allocations, held, func(p hostports.Port) bool {
		_, claimed := h.claims[p]
		return claimed || h.retained[p.Number]
	})
}
