package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/console"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/e2e/testbed"
)

// Key codes.
const (
	enter = "\r"
	ctrlC = "\x03"
	ctrlD = "\x04"
)

// terminal is a pseudo-terminal that runs one command.
type terminal struct {
	t      *testing.T
	master console.Console
	slave  *os.File // kept open to inspect the settings that the command leaves behind
	cmd    *exec.Cmd
	before unix.Termios
	exited chan struct{}
	reader sync.WaitGroup

	mu    sync.Mutex
	shown bytes.Buffer
}

// startInTerminal runs the CLI against a node in a terminal of the given size.
func startInTerminal(t *testing.T, n *testbed.Node, rows, columns uint16, args ...string) *terminal {
	t.Helper()
	master, name, err := console.NewPty()
	if err != nil {
		t.Skip("pseudo-terminals are not available:", err)
	}
	slave, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	term := &terminal{t: t, master: master, slave: slave, cmd: exec.Command(env.drover, args...),
		exited: make(chan struct{})}
	term.resize(rows, columns)
	term.before = term.settings()
	term.cmd.Stdin = slave
	term.cmd.Stdout = slave
	term.cmd.Stderr = slave
	term.cmd.Env = slices.Concat(os.Environ(), n.Env(), []string{"TERM=xterm", "NO_COLOR=1"})
	term.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, term.cmd.Start())
	term.reader.Go(term.read)
	term.reader.Go(func() {
		_ = term.cmd.Wait() // wantExit reads the exit code
		close(term.exited)
	})
	t.Cleanup(term.close)
	return term
}

func (term *terminal) read() {
	buf := make([]byte, 4096)
	for {
		n, err := term.master.Read(buf)
		term.mu.Lock()
		term.shown.Write(buf[:n])
		term.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// close kills the command if it is still running.
func (term *terminal) close() {
	_ = term.cmd.Process.Kill() // usually it has already exited
	_ = term.slave.Close()
	<-term.exited
	_ = term.master.Close()
	term.reader.Wait()
}

func (term *terminal) settings() unix.Termios {
	term.t.Helper()
	s, err := unix.IoctlGetTermios(int(term.slave.Fd()), unix.TCGETS)
	if err != nil {
		term.t.Fatal("get the terminal's settings:", err)
	}
	return *s
}

func (term *terminal) resize(rows, columns uint16) {
	term.t.Helper()
	if err := term.master.Resize(console.WinSize{Height: rows, Width: columns}); err != nil {
		term.t.Fatal("resize the terminal:", err)
	}
}

// send types keys.
func (term *terminal) send(keys string) {
	term.t.Helper()
	if _, err := term.master.Write([]byte(keys)); err != nil {
		term.t.Fatalf("type %q: %v", keys, err)
	}
}

func (term *terminal) screen() string {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.shown.String()
}

// waitFor waits until the terminal has shown text.
func (term *terminal) waitFor(text string) {
	term.t.Helper()
	eventually(term.t, 30*time.Second, "the terminal shows "+text, func(context.Context) error {
		if s := term.screen(); !strings.Contains(s, text) {
			return fmt.Errorf("it shows %q", s)
		}
		return nil
	})
}

// wantExit waits for the command to exit, and checks its exit code and that it has restored the terminal's settings.
func (term *terminal) wantExit(code int) {
	term.t.Helper()
	term.waitExit()
	if got := term.cmd.ProcessState.ExitCode(); got != code {
		term.t.Errorf("exit code %d, want %d; it shows %q", got, code, term.screen())
	}
	if after := term.settings(); after != term.before {
		term.t.Errorf("the terminal's settings were %+v, are %+v", term.before, after)
	}
}

// waitExit waits for the command to exit.
func (term *terminal) waitExit() {
	term.t.Helper()
	select {
	case <-term.exited:
	case <-time.After(30 * time.Second):
		term.t.Fatalf("the command is still running; it shows %q", term.screen())
	}
}

// TestTerminal runs interactive commands in a terminal, through an agent that must forward them to another node.
func TestTerminal(t *testing.T) {
	t.Parallel()
	hangups := make(chan os.Signal, 1) // under nohup, the commands would otherwise inherit the ignored SIGHUP
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec})
	via, target := bed.Nodes[0], bed.Nodes[1]
	shell := helloJob{ID: "shell", Count: 1, Node: target.Name, Config: `command = "/bin/sh"` + "\n" +
		`args = ["-c", "echo begun; exec sleep 100000"]`}
	command(t, via, 0, "job", "run", shell.file(t))
	web := helloJob{ID: "web", Count: 1, Node: target.Name}
	command(t, via, 0, "job", "run", web.file(t))

	t.Run("a shell inside a task", func(t *testing.T) { testShell(t, via) })
	t.Run("detaching kills the remote command", func(t *testing.T) { testDetach(t, via) })
	t.Run("a forwarded port", func(t *testing.T) { testPortForward(t, via) })
	t.Run("commands that run until interrupted", func(t *testing.T) {
		for name, c := range map[string]struct {
			args  []string
			shows string
		}{
			"logs":   {[]string{"alloc", "logs", "-f", "shell"}, "begun"},
			"top":    {[]string{"top"}, target.Name},
			"events": {[]string{"events", "-f", "--index", "1"}, "JobRegistered"},
			"status": {[]string{"job", "status", "-w"}, "shell"},
		} {
			t.Run(name, func(t *testing.T) {
				term := startInTerminal(t, via, 24, 100, c.args...)
				term.waitFor(c.shows)
				term.send(ctrlC)
				term.wantExit(0)
			})
		}
	})
	t.Run("a job keeps waiting after its monitor exits", func(t *testing.T) {
		slow := helloJob{ID: "never", Count: 1,
			Group: "constraint {\n attribute = \"${node.class}\"\n value = \"none\"\n}\n"}
		file := slow.file(t)
		term := startInTerminal(t, via, 24, 100, "job", "run", file)
		term.waitFor("cannot be placed")
		term.wantExit(2)
		term = startInTerminal(t, via, 24, 100, "job", "wait", "--for", "running", "never")
		term.waitFor("[")
		term.send(ctrlC)
		term.wantExit(130)
		wantOutput(t, command(t, via, 0, "job", "status", "never"), "pending")
	})
	t.Run("a confirmation prompt", func(t *testing.T) {
		command(t, via, 0, "apply", "--stack", "both", "--wait", "-f", shell.file(t), "-f", web.file(t))
		term := startInTerminal(t, via, 24, 100, "apply", "--stack", "both", "--prune", "-f", shell.file(t))
		term.waitFor("[y/N]")
		term.send("n" + enter)
		term.wantExit(1)
		wantOutput(t, command(t, via, 0, "job", "status", "web"), "running")
	})
}

// testShell checks resizing, interrupts and exit codes in a shell inside a task.
func testShell(t *testing.T, via *testbed.Node) {
	term := startInTerminal(t, via, 33, 99, "exec", "shell")
	term.send("stty size; echo $TERM" + enter)
	term.waitFor("33 99\r\nxterm\r\n")
	term.resize(41, 132)
	term.send("until stty size | grep 41; do sleep 0.01; done" + enter)
	term.waitFor("41 132\r\n")
	term.send("sh -c 'echo up-$((40+2)); exec sleep 1000'" + enter)
	term.waitFor("up-42\r\n")
	term.send(ctrlC) // must reach only sleep, not the shell or the CLI
	term.send("echo back-$((40+3))" + enter)
	term.waitFor("back-43\r\n")
	term.send("printf '~%s\\n' ok" + enter) // the escape character is not special within a line
	term.waitFor("~ok\r\n")
	term.send("exit 7" + enter)
	term.wantExit(7)

	term = startInTerminal(t, via, 24, 80, "exec", "shell", "cat")
	term.send("echoed" + enter)
	term.waitFor("echoed\r\nechoed\r\n") // echoed by the task's terminal, and by cat
	term.send(ctrlD)
	term.wantExit(0)

	term = startInTerminal(t, via, 24, 80, "exec", "shell", "no-such-program")
	term.waitFor("not found")
	term.wantExit(127)
}

// testDetach detaches from a remote command in every possible way, and checks that the command is killed.
func testDetach(t *testing.T, via *testbed.Node) {
	for name, c := range map[string]struct {
		flags []string
		leave func(term *terminal)
	}{
		"default escape": {nil, func(term *terminal) { term.send(enter + "~."); term.wantExit(130) }},
		"custom escape":  {[]string{"-e", "!"}, func(term *terminal) { term.send(enter + "!."); term.wantExit(130) }},
		"no terminal":    {[]string{"-t=false"}, func(term *terminal) { term.send(ctrlC); term.wantExit(130) }},
		"SIGTERM": {nil, func(term *terminal) {
			_ = term.cmd.Process.Signal(syscall.SIGTERM)
			term.wantExit(130)
		}},
		// The terminal's window is closed.
		"hung up": {nil, func(term *terminal) { _ = term.cmd.Process.Signal(syscall.SIGHUP); term.waitExit() }},
	} {
		t.Run(name, func(t *testing.T) {
			args := append(append([]string{"exec"}, c.flags...), "shell", "sh", "-c", "echo pid-$$; exec sleep 1000")
			term := startInTerminal(t, via, 24, 80, args...)
			term.waitFor("\n") // wait for the complete line
			pid := regexp.MustCompile(`pid-(\d+)\r?\n`).FindStringSubmatch(term.screen())
			if pid == nil {
				t.Fatalf("it shows %q", term.screen())
			}
			command(t, via, 0, "exec", "shell", "kill", "-0", pid[1])
			c.leave(term)
			eventually(t, 10*time.Second, "the command is killed", func(ctx context.Context) error {
				if out, err := via.Drover(ctx, "exec", "shell", "kill", "-0", pid[1]); err == nil {
					return errors.New("it is still running: " + out)
				}
				return nil
			})
		})
	}
}

// testPortForward forwards a task's port until Ctrl-C is pressed.
func testPortForward(t *testing.T, via *testbed.Node) {
	term := startInTerminal(t, via, 24, 100, "port-forward", "web", "0:http")
	term.waitFor("\n")
	at := regexp.MustCompile(`Forwarding (\S+) to port "http"`).FindStringSubmatch(term.screen())
	if at == nil {
		t.Fatalf("it shows %q", term.screen())
	}
	get := func(ctx context.Context) error {
		_, err := testbed.GetFrom(ctx, outside, at[1])
		return err
	}
	for range 3 {
		if err := get(t.Context()); err != nil {
			t.Fatal("through the forwarded port:", err)
		}
	}
	term.send(ctrlC)
	term.wantExit(0)
	if err := get(t.Context()); err == nil {
		t.Error("the port is still forwarded")
	}
}
