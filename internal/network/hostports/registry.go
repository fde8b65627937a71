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
	"strconv"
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

// Registry holds the reservations of a machine. Each is a file such as 80.tcp that contains the program's name, so a
// damaged file still reserves its port.
type Registry struct {
	dir  string
	addr netip.Addr

	mu       sync.Mutex
	loaded   bool
	programs map[Port]string
	unsaved  map[Port]bool
	own      map[string]bool      // the inodes of Drover's sockets, which need not be identified again
	unowned  map[string]time.Time // since when each socket has had no visible process, by inode
}

// NewRegistry returns a Registry that is stored in dir. It ignores programs that do not block addr, the address of the
// ingress, which is invalid for all addresses.
func NewRegistry(dir string, addr netip.Addr) *Registry {
	return &Registry{dir: dir, addr: addr, programs: map[Port]string{}, unsaved: map[Port]bool{}}
}

// Observe reserves those of the ports on which another program is listening. A reservation that cannot be saved
// applies anyway, and the next call tries again.
func (r *Registry) Observe(ports []Port, now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return err
	}

	unreserved := slices.DeleteFunc(slices.Clone(ports), func(p Port) bool { return r.programs[p] != "" })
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
			r.programs[l.Port], r.unsaved[l.Port] = cmp.Or(l.Program(), UnknownProgram), true
		}
	}
	r.unowned = unowned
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
		if !l.IsDrover() {
			return nil, fmt.Errorf("%s %w %s", l.Program(), ErrInUse, l.Port)
		}
	}

	for _, p := range reserved {
		if err := os.Remove(r.path(p)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return released, fmt.Errorf("release port %s: %w", p, err)
		}
		released = append(released, Reservation{p, r.programs[p]})
		delete(r.programs, p)
		delete(r.unsaved, p)
	}
	if len(released) == 0 {
		return nil, nil
	}
	return released, atomicfile.SyncDir(r.dir)
}

func (r *Registry) ports() []Port {
	return slices.SortedFunc(maps.Keys(r.programs), func(a, b Port) int {
		return cmp.Or(a.Number-b.Number, cmp.Compare(a.Protocol, b.Protocol))
	})
}

func (r *Registry) path(p Port) string {
	return filepath.Join(r.dir, fmt.Sprintf("%d.%s", p.Number, p.Protocol))
}

func (r *Registry) load() error {
	if r.loaded {
		return nil
	}

	files, err := os.ReadDir(r.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read which ports belong to other programs: %w", err)
	}
	for _, f := range files {
		text, protocol, _ := strings.Cut(f.Name(), ".")
		number, err := strconv.Atoi(text)
		if err != nil || (protocol != "tcp" && protocol != "udp") {
			continue // an unfinished write
		}

		name, _ := os.ReadFile(filepath.Join(r.dir, f.Name())) // only messages use the name
		r.programs[Port{number, protocol}] = cmp.Or(strings.TrimSpace(string(name)), UnknownProgram)
	}

	r.loaded = true
	return nil
}

func (r *Registry) save() error {
	for p := range r.unsaved {
		err := os.MkdirAll(r.dir, 0o700)
		if err == nil {
			err = atomicfile.Write(r.path(p), []byte(r.programs[p]+"\n"), atomicfile.Options{Sync: true})
		}
		if err != nil {
			return fmt.Errorf("record that port %s belongs to %s: %w", p, r.programs[p], err)
		}
		delete(r.unsaved, p)
	}
	return nil
}
