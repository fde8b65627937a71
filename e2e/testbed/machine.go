package testbed

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
	"uuid"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// Machine is a simulated machine. Its methods are not safe for concurrent use.
type Machine struct {
	Name string
	IP   net.IP
	Dir  string // the machine's disk, which survives a crash and a reboot

	Site     *Site  // nil if the machine is attached to the bridge itself
	PublicIP net.IP // set if other sites can connect to the machine

	number byte // number of its link, and last byte of its first address
	wire   *Bridge
	shared bool          // shares the host's mounts and processes, so that it can use the host's containerd
	local  *localMachine // set if the machine has no namespaces and runs on the host's loopback interface

	mu      sync.Mutex
	init    *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Scanner
	cpuTime time.Duration // CPU time used until the last power-off
}

// NewMachine returns a machine that is powered off; Boot starts it. A shared machine has only a network namespace, so
// that the host's containerd can attach containers to it.
func (w *Bridge) NewMachine(name, dir string, shared bool) (*Machine, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	ip := w.nextIP()
	return &Machine{Name: name, IP: ip, Dir: dir, number: ip.To4()[3], wire: w, shared: shared}, nil
}

// Boot starts the machine's init with a new boot ID and attaches the machine to the bridge.
func (m *Machine) Boot() error {
	if m.local != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	args := []string{initArg}
	attr := &syscall.SysProcAttr{Setsid: true, Cloneflags: syscall.CLONE_NEWNET}
	if !m.shared {
		bootID := filepath.Join(m.Dir, "boot_id")
		if err := os.WriteFile(bootID, []byte(uuid.New().String()+"\n"), 0o644); err != nil {
			return err
		}
		args = append(args, bootID)
		attr.Cloneflags |= syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC
	}
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.SysProcAttr = attr
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w: boot machine %s: %w", ErrNoNamespaces, m.Name, err)
	}
	m.init = cmd
	m.in = in
	m.out = bufio.NewScanner(out)
	if err := m.wire.attach(m, cmd.Process.Pid); err != nil {
		return fmt.Errorf("attach machine %s to the bridge: %w", m.Name, err)
	}
	return nil
}

// InitPID returns the host PID of the machine's init, for nsenter, or 0 while the machine is off.
func (m *Machine) InitPID() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.local != nil {
		return m.local.anyPID()
	}
	if m.init == nil {
		return 0
	}
	return m.init.Process.Pid
}

// call sends a request to the machine's init and returns the reply.
func (m *Machine) call(req request) (reply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.local != nil {
		return m.local.serve(req)
	}
	if m.init == nil {
		return reply{}, fmt.Errorf("machine %s is off", m.Name)
	}
	line, err := json.Marshal(req)
	if err != nil {
		return reply{}, err
	}
	if _, err := m.in.Write(append(line, '\n')); err != nil {
		return reply{}, fmt.Errorf("call init of machine %s: %w", m.Name, err)
	}
	if !m.out.Scan() {
		return reply{}, fmt.Errorf("call init of machine %s: the process has exited: %w", m.Name, io.ErrUnexpectedEOF)
	}
	var r reply
	if err := json.Unmarshal(m.out.Bytes(), &r); err != nil {
		return reply{}, err
	}
	if r.Error != "" {
		return r, fmt.Errorf("%s on machine %s: %s", req.Op, m.Name, r.Error)
	}
	return r, nil
}

// Start starts a program on the machine and returns its PID in the machine's PID namespace. The output is appended to
// <Dir>/<log>.
func (m *Machine) Start(log string, env []string, args ...string) (int, error) {
	r, err := m.call(request{Op: "start", Args: args, Env: append(os.Environ(), env...), Log: filepath.Join(m.Dir,
		log)})
	return r.PID, err
}

// Run runs a program on the machine, waits for it to exit and returns its output. A nonzero exit code is an error.
func (m *Machine) Run(ctx context.Context, args ...string) (string, error) {
	out, err := os.CreateTemp(m.Dir, "run-*.log")
	if err != nil {
		return "", err
	}
	defer closeAll(out)
	defer func() { _ = os.Remove(out.Name()) }() // otherwise removed with the machine's disk
	pid, err := m.Start(filepath.Base(out.Name()), nil, args...)
	if err != nil {
		return "", err
	}
	var code int
	_, err = waitfor.Poll(ctx, time.Minute, 5*time.Millisecond, func(context.Context) error {
		alive, c, err := m.Status(pid)
		code = c
		if err == nil && alive {
			err = fmt.Errorf("%s is still running", args[0])
		}
		return err
	})
	text, readErr := os.ReadFile(out.Name())
	if err := errors.Join(err, readErr); err != nil {
		return string(text), err
	}
	if code != 0 {
		return string(text), fmt.Errorf("%s on machine %s: exit code %d: %s", strings.Join(args, " "), m.Name, code,
			text)
	}
	return string(text), nil
}

// Path translates a path inside the machine to one that this program can open. The machine must be on.
func (m *Machine) Path(path string) string {
	if m.local != nil {
		return path
	}
	return filepath.Join(fmt.Sprintf("/proc/%d/root", m.InitPID()), path)
}

// Signal sends a signal to a process of the machine.
func (m *Machine) Signal(pid int, sig syscall.Signal) error {
	_, err := m.call(request{Op: "signal", PID: pid, Signal: int(sig)})
	return err
}

// Status reports whether a started process is alive and, if it is not, its exit code.
func (m *Machine) Status(pid int) (alive bool, code int, err error) {
	r, err := m.call(request{Op: "status", PID: pid})
	return r.Alive, r.Code, err
}

// CutLink disconnects the machine from the bridge. Its processes keep running.
func (m *Machine) CutLink() error { return m.wire.setLink(m, false) }

// HealLink reconnects the machine to the bridge.
func (m *Machine) HealLink() error { return m.wire.setLink(m, true) }

// SetPortMTU makes the machine's bridge port silently drop packets larger than mtu, as a switch does.
func (m *Machine) SetPortMTU(mtu int) error {
	return netlink.LinkSetMTU(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: linkName(m)}}, mtu)
}

// Readdress assigns a new IP address to a machine. If it is on, its processes keep running.
func (m *Machine) Readdress() error {
	pid := m.InitPID()
	if m.local != nil {
		return fmt.Errorf("machine %s has no network namespace", m.Name)
	}
	if m.Site != nil && pid != 0 {
		return m.Site.readdress(m, pid)
	}
	ip := m.wire.nextIP()
	if pid == 0 {
		m.IP = ip
		if m.Site != nil {
			return m.Site.Add(m)
		}
		return nil
	}
	if err := readdress(pid, m.IP, ip, m.wire.HostIP()); err != nil {
		return fmt.Errorf("assign machine %s the address %s: %w", m.Name, ip, err)
	}
	m.IP = ip
	return nil
}

// Crash simulates a crash. It cuts the link and then kills everything on the machine: agent, containerd, shims and
// tasks.
func (m *Machine) Crash() error {
	if m.local == nil {
		if err := m.CutLink(); err != nil {
			return err
		}
	}
	return m.PowerOff()
}

// PowerOff kills everything on the machine. Boot starts it again on the same disk.
func (m *Machine) PowerOff() error {
	var errs []string
	var cpuTime time.Duration // the kernel discards the CPU time of processes that die with their PID namespace
	for _, p := range m.Processes() {
		cpuTime += p.CPUTime
		if m.shared || m.local != nil { // without a PID namespace, each process must be killed separately
			if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil {
				errs = append(errs, err.Error())
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.init == nil {
		return nil
	}
	volumes := m.openPoolVolumes()
	if err := m.init.Process.Kill(); err != nil {
		errs = append(errs, err.Error())
	}
	closeAll(m.in)
	thawDuring(volumes, func() { _ = m.init.Wait() }) // it was killed, so the exit status is of no interest
	m.cpuTime += cpuTime + m.init.ProcessState.UserTime() + m.init.ProcessState.SystemTime()
	m.init = nil

	// Connections through the dead tunnel cannot close, and keep the network namespace responding for minutes.
	unplug(linkName(m))
	if errs != nil {
		return fmt.Errorf("power off machine %s: %s", m.Name, strings.Join(errs, "; "))
	}
	return nil
}

// detach lets the machine outlive this program.
func (m *Machine) detach() error {
	_, err := m.call(request{Op: "keep"})
	return err
}
