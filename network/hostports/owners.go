package hostports

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// UnknownProgram stands for the name of a process that this one cannot see.
const UnknownProgram = "another program"

// Process is a process that has a socket open.
type Process struct {
	Name   string
	PID    int
	Drover bool // it is this process, an agent or edge of any version, or a task
}

// Listener is a socket and the processes that have it open.
type Listener struct {
	Socket
	Processes []Process // by ascending PID; empty if they are not visible, or are exiting
}

// IsDrover reports whether the socket is known to be Drover's.
func (l Listener) IsDrover() bool {
	return slices.ContainsFunc(l.Processes, func(p Process) bool { return p.Drover })
}

// Program returns the name of the program that listens.
func (l Listener) Program() string {
	if len(l.Processes) == 0 {
		return UnknownProgram
	}
	return l.Processes[0].Name
}

// Blocking returns the sockets that keep a program from listening on the ports at addr. See Socket.Blocks.
func Blocking(ports []Port, addr netip.Addr) (found []Socket, err error) {
	for _, protocol := range []string{"tcp", "udp"} {
		if !slices.ContainsFunc(ports, func(p Port) bool { return p.Protocol == protocol }) {
			continue
		}

		all, err := Listening(protocol)
		if err != nil {
			return nil, err
		}
		for _, s := range all {
			if slices.Contains(ports, s.Port) && s.Blocks(addr) {
				found = append(found, s)
			}
		}
	}
	return found, nil
}

// Identify finds the processes of sockets. It reads every file descriptor on the machine.
func Identify(sockets []Socket) []Listener {
	if len(sockets) == 0 {
		return nil
	}

	all, byTarget := make([]Listener, len(sockets)), map[string]*Listener{}
	for i, s := range sockets {
		all[i].Socket = s
		byTarget["socket:["+s.Inode+"]"] = &all[i]
	}

	fds, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, fd := range fds {
		target, _ := os.Readlink(fd) // the descriptor may have been closed since
		if l := byTarget[target]; l != nil {
			if p, alive := readProcess(filepath.Dir(filepath.Dir(fd))); alive {
				l.Processes = append(l.Processes, p)
			}
		}
	}

	for _, l := range all {
		slices.SortFunc(l.Processes, func(a, b Process) int { return a.PID - b.PID })
	}
	return all
}

// readProcess describes the process with a directory in /proc.
func readProcess(dir string) (p Process, alive bool) {
	cgroups, _ := os.ReadFile(filepath.Join(dir, "cgroup")) // if the process has exited, the next read fails too
	comm, err := os.ReadFile(filepath.Join(dir, "comm"))
	if err != nil {
		return p, false
	}

	p.PID, _ = strconv.Atoi(filepath.Base(dir)) // the kernel's name is a number
	p.Name = strings.Map(printable, strings.TrimSpace(string(comm)))
	p.Drover = p.PID == os.Getpid() || isDrover(p.Name, string(cgroups))
	return p, true
}

// isDrover reports whether a process is one of Drover's, or is in the cgroup of a task: /drover/NODE/ALLOC/TASK.
func isDrover(name, cgroups string) bool {
	return strings.HasPrefix(name, "drover") || strings.Contains(cgroups, "/drover/")
}

// printable replaces control characters, which any user can put into the name of a process.
func printable(r rune) rune {
	if !unicode.IsPrint(r) {
		return '?'
	}
	return r
}
