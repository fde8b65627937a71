package hostports

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
)

// exitGrace is how long a socket must have no visible process to count as another program's. The sockets of a process
// that is exiting, such as a killed edge, outlast its entries in /proc.
const exitGrace = 3 * time.Second

// ErrInUse means that another program is listening on a port.
var ErrInUse = errors.New("is still listening on port")

// Reservation records that a port belongs to another program.
type Reservation struct {
	Port    Port
	Program string
}

// Registry holds the reservations of a machine. Each is a file such as 80.tcp that contains the program's name and
// then its addresses, one on each line. A damaged file still reserves its port, on all addresses.
type Registry struct {
	dir  string
	addr netip.Addr

	mu       sync.Mutex
	loaded   bool
	programs map[Port]string
	addrs    map[Port][]netip.Addr // where each program has listened
	unsaved  map[Port]bool
	observed []Port               // the ports of the last call of Observe
	own      map[string]bool      // the inodes of Drover's sockets, which need not be identified again
	unowned  map[string]time.Time // since when each socket has had no visible process, by inode

	owned        map[User]map[Port]bool // see Own
	ownedUnsaved map[User]bool
}

// NewRegistry returns a Registry that is stored in dir. It ignores programs that do not block addr, the address of the
// ingress, which is invalid for all addresses.
func NewRegistry(dir string, addr netip.Addr) *Registry {
	return &Registry{dir: dir, addr: addr, programs: map[Port]string{}, addrs: map[Port][]netip.Addr{},
		unsaved: map[Port]bool{}, owned: map[User]map[Port]bool{}, ownedUnsaved: map[User]bool{}}
}

// Observe reserves those of the ports on which another program is listening, unless Drover had them first. A
// reservation that cannot be saved applies anyway, and the next call tries again.
func (r *Registry) Observe(ports []Port, now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return err
	}

	r.observed = ports
	hasOwner := func(p Port) bool { return r.programs[p] != "" || r.isOwned(p) }
	unreserved := slices.DeleteFunc(slices.Clone(ports), hasOwner)
	sockets, err := Blocking(unreserved, r.addr)
	if err != nil {
		return err
	}

	own := map[string]bool{}
	var unknown []Socket
	for _, s := range sockets {
		if r.own[s.Inode] {
			own[s.Inode] = true
		} else {
			unknown = append(unknown, s)
		}
	}
	r.own = own

	r.reserve(Identify(unknown), now)
	return r.save()
}

// reserve reserves the ports of the listeners that are not Drover's.
func (r *Registry) reserve(listeners []Listener, now time.Time) {
	unowned := map[string]time.Time{}
	for _, l := range listeners {
		since := cmp.Or(r.unowned[l.Inode], now)
		switch {
		case l.IsDrover():
			r.own[l.Inode] = true
		case len(l.Processes) == 0 && now.Sub(since) < exitGrace:
			unowned[l.Inode] = since
		default:
			r.record(l)
		}
	}
	r.unowned = unowned
}

func (r *Registry) record(l Listener) {
	if !slices.Contains(r.addrs[l.Port], l.Addr) {
		r.programs[l.Port], r.unsaved[l.Port] = cmp.Or(l.Program(), UnknownProgram), true
		r.addrs[l.Port] = append(r.addrs[l.Port], l.Addr)
	}
}

// Reserve is like Observe for sockets on the ports that the node is about to forward. It ignores a socket without a
// visible process, which may be that of a task that is exiting.
func (r *Registry) Reserve(sockets []Socket) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return err
	}

	sockets = slices.DeleteFunc(slices.Clone(sockets), func(s Socket) bool { return r.isOwned(s.Port) })
	for _, l := range Identify(sockets) {
		if len(l.Processes) > 0 && !l.IsDrover() {
			r.record(l)
		}
	}
	return r.save()
}

// Owner returns the program to which a port belongs at addr, or "" if there is none or the files cannot be read.
func (r *Registry) Owner(p Port, addr netip.Addr) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.load() // Observe and Reserve report the error

	blocks := func(at netip.Addr) bool { return Socket{Addr: at}.Blocks(addr) }
	if known := r.addrs[p]; len(known) > 0 && !slices.ContainsFunc(known, blocks) {
		return ""
	}
	return r.programs[p]
}

// Allows reports whether a port is known to have no reservation. Nothing is known until Observe has read the files.
func (r *Registry) Allows(p Port) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.loaded && r.programs[p] == ""
}

// Reservations returns all reservations, sorted by port.
func (r *Registry) Reservations() (all []Reservation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.ports() {
		all = append(all, Reservation{p, r.programs[p]})
	}
	return all
}

// Release ends the reservations of port numbers, and returns them. If another program is listening on any of the
// ports, it changes nothing and returns ErrInUse.
func (r *Registry) Release(numbers []int) (released []Reservation, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return nil, err
	}

	reserved := slices.DeleteFunc(r.ports(), func(p Port) bool { return !slices.Contains(numbers, p.Number) })
	needed := slices.Clone(reserved)
	for _, number := range numbers {
		needed = append(needed, Port{number, "tcp"})
	}
	sockets, err := Blocking(needed, r.addr)
	if err != nil {
		return nil, err
	}
	for _, l := range Identify(sockets) {
		if !l.IsDrover() && r.obstructs(l.Socket) {
			return nil, fmt.Errorf("%s %w %s", l.Program(), ErrInUse, l.Port)
		}
	}

	for _, p := range reserved {
		if err := os.Remove(r.path(p)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return released, fmt.Errorf("release port %s: %w", p, err)
		}
		released = append(released, Reservation{p, r.programs[p]})
		delete(r.programs, p)
		delete(r.addrs, p)
		delete(r.unsaved, p)
	}
	if len(released) == 0 {
		return nil, nil
	}
	return released, atomicfile.SyncDir(r.dir)
}

// Return reserves port numbers for a program on all addresses: for TCP, and for UDP if the ingress has that too.
func (r *Registry) Return(numbers []int, program string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return err
	}

	for _, number := range numbers {
		for _, p := range []Port{{number, "tcp"}, {number, "udp"}} {
			if p.Protocol == "tcp" || r.owned[Ingress][p] {
				r.programs[p], r.addrs[p], r.unsaved[p] = program, []netip.Addr{netip.IPv4Unspecified()}, true
			}
		}
	}
	return r.save()
}

// obstructs reports whether a socket would get its port reserved again. One at an unrelated address, such as that of
// systemd-resolved, is in the way only of the ingress.
func (r *Registry) obstructs(s Socket) bool {
	return s.Addr.IsUnspecified() || slices.Contains(r.addrs[s.Port], s.Addr) || slices.Contains(r.observed, s.Port)
}

func (r *Registry) ports() []Port { return slices.SortedFunc(maps.Keys(r.programs), comparePorts) }

func (r *Registry) path(p Port) string {
	return filepath.Join(r.dir, fmt.Sprintf("%d.%s", p.Number, p.Protocol))
}

func (r *Registry) load() error {
	if r.loaded {
		return nil
	}

	if err := r.loadOwned(); err != nil {
		return err
	}

	files, err := os.ReadDir(r.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read which ports belong to other programs: %w", err)
	}
	for _, f := range files {
		p, ok := parsePort(f.Name(), ".")
		if !ok {
			continue // an unfinished write, or the file of a User
		}

		content, _ := os.ReadFile(filepath.Join(r.dir, f.Name())) // the file's name alone reserves the port
		name, addrs, _ := strings.Cut(string(content), "\n")
		r.programs[p] = cmp.Or(strings.TrimSpace(name), UnknownProgram)
		for line := range strings.FieldsSeq(addrs) {
			addr, _ := netip.ParseAddr(line)
			r.addrs[p] = append(r.addrs[p], cmp.Or(addr, netip.IPv4Unspecified()))
		}
	}

	r.loaded = true
	return nil
}

func (r *Registry) save() error {
	for p := range r.unsaved {
		content := r.programs[p] + "\n"
		for _, addr := range r.addrs[p] {
			content += addr.String() + "\n"
		}

		err := os.MkdirAll(r.dir, 0o700)
		if err == nil {
			err = atomicfile.Write(r.path(p), []byte(content), atomicfile.Options{Sync: true})
		}
		if err != nil {
			return fmt.Errorf("record that port %s belongs to %s: %w", p, r.programs[p], err)
		}
		delete(r.unsaved, p)
	}
	return nil
}
