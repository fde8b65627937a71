package csiplugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/drover-io/drover/volumes/csi"
)

// errPublished is returned for unmounting a mount that is the source of a bind mount.
var errPublished = errors.New("the volume is still published")

// Machine simulates the sockets and the mount table of one node. It implements csi.Host, and outlives agents.
type Machine struct {
	name    string
	storage *Storage

	mu        sync.Mutex          // acquired after Storage.mu
	processes map[string]*Process // by socket directory
	mounts    map[string]mount    // by path
}

type mount struct {
	volume   string // "" for a bind mount of an ordinary directory
	source   string // of a bind mount
	node     string
	token    string // of the attachment through which it was mounted
	readOnly bool
	daemon   *Process // the FUSE daemon; may be nil
}

// NewMachine returns a machine without plugins or mounts for a storage system in memory.
func (s *Storage) NewMachine(name string) *Machine {
	return &Machine{name: name, storage: s, processes: map[string]*Process{}, mounts: map[string]mount{}}
}

// Process is a plugin that runs on a Machine.
type Process struct {
	machine *Machine
	plugin  *plugin
	paths   map[string]string
	done    chan struct{}
}

// Start starts a plugin that listens in socketDir. paths maps the directories of its container to those of the node.
func (m *Machine) Start(cfg Config, socketDir string, paths map[string]string) *Process {
	cfg.NodeID = cmp.Or(cfg.NodeID, m.name)
	p := &Process{machine: m, paths: paths, done: make(chan struct{})}
	p.plugin = &plugin{cfg: cfg, storage: m.storage, backend: p, exited: p.done}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes[socketDir] = p
	return p
}

// Signal ignores a signal.
func (p *Process) Signal(syscall.Signal) {}

// Close ends the process. It does not block.
func (p *Process) Close() {
	p.machine.mu.Lock()
	defer p.machine.mu.Unlock()
	maps.DeleteFunc(p.machine.processes, func(_ string, o *Process) bool { return o == p })
	if !p.exited() {
		close(p.done)
	}
}

func (p *Process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Reboot ends all plugins and removes all mounts.
func (m *Machine) Reboot() {
	m.mu.Lock()
	processes := slices.Collect(maps.Values(m.processes))
	clear(m.mounts)
	m.mu.Unlock()
	for _, p := range processes {
		p.Close()
	}
}

// Connect implements csi.Host. As over a socket, a call continues in the plugin when its caller gives up.
func (m *Machine) Connect(dir string) csi.Transport {
	return func(ctx context.Context, method string, request []byte) ([]byte, error) {
		m.mu.Lock()
		p := m.processes[dir]
		m.mu.Unlock()
		if p == nil || ctx.Err() != nil {
			return nil, cmp.Or(ctx.Err(), errors.New("the plugin is not listening"))
		}
		var response []byte
		result := make(chan error, 1)
		go func() { // ends when the plugin has handled the call
			var err error
			response, err = p.handle(ctx, method, request)
			result <- err
		}()
		select {
		case err := <-result:
			return response, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (p *Process) handle(ctx context.Context, method string, request []byte) ([]byte, error) {
	decode := func(v any) error { return proto.Unmarshal(request, v.(proto.Message)) }
	for _, service := range p.plugin.services() {
		for _, m := range service.Methods {
			if method != "/"+service.ServiceName+"/"+m.MethodName {
				continue
			}
			resp, err := m.Handler(p.plugin, ctx, decode, p.plugin.intercept)
			if err != nil {
				return nil, status.Convert(err).Err()
			}
			return proto.Marshal(resp.(proto.Message))
		}
	}
	return nil, status.Errorf(codes.Unimplemented, "unknown method %s", method)
}

// Mounts implements csi.Host. For the directory "", it returns all mounts.
func (m *Machine) Mounts(dir string) (list []csi.MountPoint, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(m.mounts)) {
		if !strings.HasPrefix(path+"/", dir+"/") {
			continue
		}
		root := "/"
		if m.mounts[path].volume == "" {
			root = m.mounts[path].source
		}
		list = append(list, csi.MountPoint{Path: path, Root: root})
	}
	return list, nil
}

// Check implements csi.Host.
func (m *Machine) Check(_ context.Context, path string) error {
	if at := m.mountAt(path); at.daemon != nil && at.daemon.exited() {
		return csi.ErrDeadMount
	}
	return nil
}

// Unmount implements csi.Host.
func (m *Machine) Unmount(_ context.Context, path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mounts, path)
	return nil
}

func (m *Machine) mountAt(path string) mount {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mounts[path]
}

// Read returns the content of the volume that is mounted at a path of the node.
func (m *Machine) Read(path string) (data string, err error) {
	err = m.access(path, false, func(v *Volume) { data = v.Data })
	return data, err
}

// Write replaces the content of the volume that is mounted at a path of the node.
func (m *Machine) Write(path, data string) error {
	return m.access(path, true, func(v *Volume) { v.Data = data })
}

func (m *Machine) access(path string, write bool, f func(*Volume)) error {
	return m.storage.update(func(st *State) error {
		at := m.mountAt(path)
		switch v := st.Volumes[at.volume]; {
		case v == nil:
			return fmt.Errorf("no volume is mounted at %s", path)
		case at.daemon != nil && at.daemon.exited():
			return syscall.ENOTCONN
		case v.Attached[at.node].Token != at.token:
			return syscall.EIO
		case write && at.readOnly:
			return syscall.EROFS
		default:
			f(v)
			return nil
		}
	})
}

func (p *Process) create(v, source *Volume) error {
	if source != nil {
		v.Data = source.Data
	}
	return nil
}

// A volume in memory consists of its State, and Machine.access enforces fencing.

func (p *Process) grow(*Volume) error   { return nil }
func (p *Process) remove(*Volume) error { return nil }
func (p *Process) fence(*Volume) error  { return nil }
func (p *Process) growFS(*Volume) error { return nil }

func (p *Process) resolve(path string) string {
	for inside, outside := range p.paths {
		if rest, ok := strings.CutPrefix(path, inside+"/"); ok {
			return outside + "/" + rest
		}
	}
	return "/outside-the-plugin's-directories" + path
}

func (p *Process) mount(v *Volume, path string) error {
	node := p.plugin.cfg.NodeID
	at := mount{volume: v.ID, node: node, token: v.Attached[node].Token}
	if p.plugin.cfg.FUSE {
		at.daemon = p
	}
	return p.add(path, at)
}

func (p *Process) bind(source, target string, readOnly bool) error {
	at := p.machine.mountAt(source)
	at.source, at.readOnly = source, readOnly
	return p.add(target, at)
}

func (p *Process) add(path string, at mount) error {
	p.machine.mu.Lock()
	defer p.machine.mu.Unlock()
	if p.exited() {
		return status.Error(codes.Unavailable, "the plugin has exited")
	}
	p.machine.mounts[path] = at
	return nil
}

func (p *Process) unmount(path string) error {
	m := p.machine
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, at := range m.mounts {
		if at.source == path {
			return errPublished
		}
	}
	if at := m.mounts[path]; at.daemon != nil && at.daemon.exited() {
		return syscall.ENOTCONN
	}
	delete(m.mounts, path)
	return nil
}

func (p *Process) mounted(path string) (bool, error) { return p.machine.mountAt(path) != mount{}, nil }
