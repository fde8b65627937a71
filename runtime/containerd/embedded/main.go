package embedded

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task"
	"github.com/containerd/containerd/v2/cmd/containerd/command"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/containerd/companion"
)

// Main runs the daemon, the shim or a companion program if args (os.Args) select one, and returns its exit code.
// handled is false for any other command line.
func Main(args []string) (handled bool, code int) {
	if len(args) == 0 {
		return false, 0
	}
	if handled, code := companion.Main(args); handled {
		return true, code
	}
	switch {
	case isShim(args):
		runShim()
		return true, 0
	case len(args) > 1 && args[1] == "containerd":
		if !isSafeToRun(args) {
			fmt.Fprintln(os.Stderr,
				"containerd: the agent starts this daemon automatically; to run it manually, set --config, --root, "+
					"--state and --address so that it does not use the host's directories")
			return true, 1
		}
		if err := command.App().Run(context.Background(), args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "containerd:", err)
			return true, 1
		}
		return true, 0
	}
	return false, 0
}

// isShim reports whether args are those of a shim. The name is not enough: the shim re-executes itself through
// os.Executable, which resolves the symlink that has the shim's name.
func isShim(args []string) bool {
	return strings.HasPrefix(filepath.Base(args[0]), "containerd-shim-") ||
		len(args) > 2 && args[1] == "-namespace" && slices.Contains(args, "-id") && slices.Contains(args, "-address")
}

// isSafeToRun reports whether args override all of containerd's default paths, which belong to the host's daemon, or
// only request help or the version.
func isSafeToRun(args []string) bool {
	if slices.ContainsFunc(args[2:], func(a string) bool { return a == "--version" || a == "--help" }) {
		return true
	}
	for _, want := range []string{"--config", "--root", "--state", "--address"} {
		if !slices.Contains(args, want) {
			return false
		}
	}
	return true
}

// runShim runs the shim with the only plugin that it needs. The daemon's plugins share the registry and are removed
// first, because the shim would initialize them all and crash.
func runShim() {
	registry.Reset()
	registry.Register(&plugin.Registration{
		Type:     plugins.TTRPCPlugin,
		ID:       "task",
		Requires: []plugin.Type{plugins.EventPlugin, plugins.InternalPlugin},
		InitFn:   newTaskService,
	})
	shim.RunShim(context.Background(), manager.NewShimManager("io.containerd.runc.v2"))
}

func newTaskService(ic *plugin.InitContext) (any, error) {
	pub, err := ic.GetByID(plugins.EventPlugin, "publisher")
	if err != nil {
		return nil, err
	}
	shutdowns, err := ic.GetByID(plugins.InternalPlugin, "shutdown")
	if err != nil {
		return nil, err
	}
	removeSocketOnShutdown(shutdowns.(shutdown.Service))
	publisher := deferTermination(recordExits(pub.(shim.Publisher)), shutdowns.(shutdown.Service).Shutdown)
	service, err := task.NewTaskService(ic.Context, publisher, shutdowns.(shutdown.Service))
	return &lossyOutput{TTRPCTaskService: service}, err
}

// listenerFD is the socket that a shim inherits.
const listenerFD = 3

// removeSocketOnShutdown makes the shim remove its socket. containerd names the socket after the group of containers
// that share the shim, but on exit removes the one named after the first container, which does not exist.
func removeSocketOnShutdown(shutdowns shutdown.Service) {
	name, _ := unix.Getsockname(listenerFD) // without a socket, the shim fails when it starts to serve
	if addr, ok := name.(*unix.SockaddrUnix); ok {
		shutdowns.RegisterCallback(func(context.Context) error { return os.RemoveAll(addr.Name) })
	}
}
