package manual

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// Files that the fake systemctl uses on a machine.
const (
	unitFile     = "/etc/systemd/system/drover.service"
	pidFile      = "/run/drover.service.pid"
	notifySocket = "/run/drover.service.notify"
	agentLog     = "/var/lib/agent.log"
)

// systemctl starts, stops and reloads drover.service on the machine that it runs on. Other units are ignored.
func systemctl(args []string) error {
	verb, now := args[0], slices.Contains(args, "--now")
	if !slices.Contains(args, "drover") && !slices.Contains(args, "drover.service") {
		if verb == "status" || strings.HasPrefix(verb, "is-") {
			return errors.New("no other unit is active")
		}
		return nil
	}
	switch verb {
	case "enable", "disable":
		if !now {
			return nil
		}
		return systemctl([]string{map[string]string{"enable": "start", "disable": "stop"}[verb], "drover"})
	case "start":
		return startService()
	case "stop":
		return stopService()
	case "restart":
		return errors.Join(stopService(), startService())
	case "reload":
		return signalService(syscall.SIGHUP)
	case "status", "is-active":
		return signalService(0)
	}
	return fmt.Errorf("the fake systemctl in e2e/manual does not implement %q", verb)
}

func signalService(sig syscall.Signal) error {
	text, err := os.ReadFile(pidFile)
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(string(text))
	if err != nil {
		return err
	}
	return syscall.Kill(pid, sig)
}

func stopService() error {
	if signalService(syscall.SIGTERM) != nil {
		return nil // it is not running
	}
	_, err := waitfor.Poll(context.Background(), waitTimeout, 20*time.Millisecond, func(context.Context) error {
		if signalService(0) == nil {
			return errors.New("the agent is still running")
		}
		return nil
	})
	return err
}

// startService runs the unit's ExecStart and waits until the agent reports that it is ready, as Type=notify does.
func startService() error {
	if signalService(0) == nil {
		return nil
	}
	unit, err := os.ReadFile(unitFile)
	if err != nil {
		return err
	}
	args := strings.Fields(string(regexp.MustCompile(`(?m)^ExecStart=(.*)`).FindSubmatch(unit)[1]))
	log, err := os.OpenFile(agentLog, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_ = os.Remove(notifySocket) // left by the previous start
	notify, err := net.ListenPacket("unixgram", notifySocket)
	if err != nil {
		return err
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "NOTIFY_SOCKET=" + notifySocket}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := os.WriteFile(pidFile, []byte(strconv.Itoa(cmd.Process.Pid)), 0o644); err != nil {
		return err
	}
	done := make(chan error, 2)
	go func() { done <- errors.Join(errors.New("the agent exited before it was ready"), cmd.Wait()) }()
	go func() {
		for buf := make([]byte, 4096); ; {
			if n, _, err := notify.ReadFrom(buf); err != nil || strings.Contains(string(buf[:n]), "READY=1") {
				done <- err
				return
			}
		}
	}()
	return <-done
}
