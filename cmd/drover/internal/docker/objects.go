package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Info describes an engine.
type Info struct {
	Name            string // the host name of its machine
	KernelVersion   string
	DockerRootDir   string
	SecurityOptions []string
	ServerErrors    []string

	// Local is set if the engine mounts this machine's directories. Docker Desktop does that from a virtual machine.
	Local bool `json:"-"`
	// BootID is the kernel's boot ID if the engine runs on this machine's kernel, and otherwise "".
	BootID string `json:"-"`
}

// Container is a part of what `docker inspect` prints.
type Container struct {
	ID     string
	Name   string // starts with a slash
	Image  string // the ID
	State  State
	Mounts []Mount

	Config struct {
		Image  string // the name that it was created with
		Env    []string
		Labels map[string]string
	}
	HostConfig struct {
		NetworkMode   string
		PortBindings  map[string][]struct{ HostPort string }
		RestartPolicy struct {
			Name              string
			MaximumRetryCount int
		}
		Mounts []struct {
			Target        string
			VolumeOptions struct{ Subpath string }
		}
	}
}

// State is the state of a container.
type State struct {
	Running   bool // also while it is paused, or waits for a restart
	Paused    bool
	StartedAt string
	Health    struct{ Status string } // "starting", "healthy", "unhealthy", or "" without a check
}

// Mount is a mount of a container.
type Mount struct {
	Type        string // "volume", "bind" or "tmpfs"
	Name        string // of a volume
	Source      string // on the engine's machine
	Destination string
	RW          bool
}

// Volume is a named or anonymous volume.
type Volume struct {
	Name       string
	Driver     string
	Mountpoint string
	Labels     map[string]string
	Options    map[string]string
}

// Image is an image that the engine has.
type Image struct {
	ID           string
	RepoDigests  []string
	Architecture string
	Size         int64 // bytes
	Config       struct{ Volumes map[string]struct{} }
}

// Title returns the name by which `docker ps` lists the container.
func (c *Container) Title() string { return strings.TrimPrefix(c.Name, "/") }

// Restart returns the restart policy in the syntax of `docker update`.
func (c *Container) Restart() string {
	p := c.HostConfig.RestartPolicy
	if p.MaximumRetryCount > 0 {
		return fmt.Sprintf("%s:%d", p.Name, p.MaximumRetryCount)
	}
	return cmp.Or(p.Name, "no")
}

// Ports returns the fixed ports that the container publishes, in no order.
func (c *Container) Ports() (ports []int) {
	for _, b := range slices.Concat(slices.Collect(maps.Values(c.HostConfig.PortBindings))...) {
		if port, _ := strconv.Atoi(b.HostPort); port > 0 { // otherwise Docker chooses one
			ports = append(ports, port)
		}
	}
	return ports
}

// IsPlain reports whether the volume is a directory that Docker has created.
func (v Volume) IsPlain() bool { return v.Driver == "local" && len(v.Options) == 0 }

// BoundPath returns the directory that the volume's driver_opts bind it to, or "".
func (v Volume) BoundPath() string {
	if v.Driver == "local" && slices.Contains(strings.Split(v.Options["o"], ","), "bind") {
		return v.Options["device"]
	}
	return ""
}

// Info describes the engine.
func (e *Engine) Info(ctx context.Context) (Info, error) { return e.info(ctx) }

func (e *Engine) readInfo(ctx context.Context) (info Info, err error) {
	text, err := e.output(ctx, "info", "--format", "{{json .}}")
	if err == nil {
		err = json.Unmarshal([]byte(text), &info)
	}
	if err != nil {
		return info, err
	}
	if len(info.ServerErrors) > 0 { // some versions exit with 0 then
		return info, fmt.Errorf("`docker info` failed: %s", strings.Join(info.ServerErrors, "; "))
	}

	hostname, _ := os.Hostname() // without one, the machines do not count as the same
	info.Local = strings.HasPrefix(e.host, "unix:") || strings.HasPrefix(e.host, "npipe:")
	if info.Local && info.Name == hostname {
		id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // only Linux has it
		info.BootID = strings.TrimSpace(string(id))
	}
	return info, nil
}

// Containers returns all containers, including the stopped ones.
func (e *Engine) Containers(ctx context.Context) ([]Container, error) {
	return inspectAll[Container](ctx, e, "container", "--all", "--no-trunc")
}

// Volumes returns all volumes.
func (e *Engine) Volumes(ctx context.Context) ([]Volume, error) {
	return inspectAll[Volume](ctx, e, "volume")
}

// inspectAll lists the objects of a kind, without those that are deleted meanwhile.
func inspectAll[T any](ctx context.Context, e *Engine, kind string, flags ...string) ([]T, error) {
	list := func() ([]string, error) {
		names, err := e.output(ctx, append([]string{kind, "ls", "--quiet"}, flags...)...)
		return strings.Fields(names), err
	}

	names, err := list()
	if err != nil {
		return nil, err
	}
	for {
		all, err := inspect[T](ctx, e, kind, names)
		if err == nil {
			return all, nil
		}

		// Adding the objects that have been created since would never end on a busy engine.
		now, listErr := list()
		count := len(names)
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(now, name) })
		if listErr != nil || len(names) == count {
			return nil, err
		}
	}
}

func inspect[T any](ctx context.Context, e *Engine, kind string, names []string) (all []T, err error) {
	const perCommand = 400 // fits a command line on Windows
	for some := range slices.Chunk(names, perCommand) {
		var found []T
		text, err := e.output(ctx, append([]string{kind, "inspect", "--"}, some...)...)
		if err == nil {
			err = json.Unmarshal([]byte(text), &found)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// Image returns the image with a name or an ID, or nil if the engine lacks it.
func (e *Engine) Image(ctx context.Context, ref string) (*Image, error) {
	found, err := inspect[Image](ctx, e, "image", []string{ref})
	if err == nil && len(found) > 0 {
		return &found[0], nil
	}

	// The program fails in the same way for a missing image and for a lost connection.
	_, err = e.output(ctx, "version", "--format", "{{.Server.Version}}")
	return nil, err
}
