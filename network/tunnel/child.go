package tunnel

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"golang.org/x/time/rate"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/drover-io/drover/network/daemon"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "tunnel"

// Main runs the tunnel and returns its exit code.
func Main() int {
	child, err := daemon.Inherit(Command)
	if errors.Is(err, daemon.ErrNoAgent) {
		fmt.Fprintln(os.Stderr, "drover tunnel encrypts the pod network if the kernel lacks WireGuard;", err)
		return 1
	}
	if err == nil {
		err = serve(child)
	}
	slog.Info("exiting", "reason", err)
	return 1
}

// serve runs the link until that is deleted, or the control socket is no longer the active one.
func serve(child *daemon.Child) error {
	ended := make(chan error, 1)
	go func() { ended <- child.AwaitInactive() }()            // ends with the process
	go func() { ended <- serveAgents(child.Agents, ended) }() // ends with the process
	return <-ended
}

// serveAgents opens the link once the first agent has attached it, and lets agents configure it.
func serveAgents(agents net.Listener, ended chan<- error) error {
	var wg *device.Device
	for {
		agent, err := agents.Accept()
		if err != nil {
			return err
		}
		if err := greet(agent); err != nil {
			_ = agent.Close() // the agent has exited
			continue
		}

		if wg == nil {
			if wg, err = openLink(); err != nil {
				return err
			}
			go func() { // ends with the process
				<-wg.Wait()
				ended <- errors.New("the link was deleted")
			}()
		}
		go wg.IpcHandle(agent) // ends when the agent disconnects
	}
}

// greet exchanges one byte each way. The first tells the agent that the tunnel runs, so that it can stop the previous
// one. The second tells the tunnel that the link is attached.
func greet(agent io.ReadWriter) error {
	b := []byte{'\n'}
	if _, err := agent.Write(b); err != nil {
		return err
	}
	_, err := io.ReadFull(agent, b)
	return err
}

func openLink() (*device.Device, error) {
	link, _, err := tun.CreateUnmonitoredTUNFromFD(daemon.ExtraFD)
	if err != nil {
		return nil, fmt.Errorf("open the link: %w", err)
	}

	log := &device.Logger{Verbosef: device.DiscardLogf, Errorf: limitedLog()}
	wg := device.NewDevice(unpadded{link}, conn.NewDefaultBind(), log)
	return wg, wg.Up()
}

// unpadded keeps wireguard-go from padding packets, which it does up to the link's MTU. They could then exceed the MTU
// of a route to a node with a smaller link.
type unpadded struct{ tun.Device }

// MTU returns a size of which every packet is a multiple.
func (unpadded) MTU() (int, error) { return 1, nil }

// limitedLog returns a function that logs at most one message a minute. wireguard-go logs each packet that it cannot
// send, and no agent may be there to rotate the log.
func limitedLog() func(format string, args ...any) {
	sometimes := &rate.Sometimes{Interval: time.Minute}
	return func(format string, args ...any) {
		sometimes.Do(func() { slog.Error("WireGuard has failed", "error", fmt.Sprintf(format, args...)) })
	}
}
