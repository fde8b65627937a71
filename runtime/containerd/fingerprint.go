package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const (
	fingerprintTimeout = 10 * time.Second
	versionAttempts    = 3
	versionRetryDelay  = 200 * time.Millisecond
)

// NeedsRoot is the driver's health description on an agent that is not running as root.
const NeedsRoot = "start the agent as root to run containers"

// Fingerprint reports whether containers can run on this node. It starts the built-in daemon if the node uses it.
func (d *Driver) Fingerprint(ctx context.Context) runtime.Fingerprint {
	if os.Geteuid() != 0 {
		return runtime.Fingerprint{Info: state.DriverInfo{HealthDescription: NeedsRoot}}
	}
	rc := d.runc(ctx)
	if rc.err != nil {
		return runtime.Fingerprint{Info: state.DriverInfo{Detected: rc.installed, HealthDescription: rc.err.Error()}}
	}
	fp := runtime.Fingerprint{
		Info: state.DriverInfo{Detected: true},
		Attributes: map[string]string{"driver.containerd.runtime": rc.version,
			"driver.containerd.seccomp": strconv.FormatBool(rc.seccomp)},
	}
	s, version, err := d.queryVersion(ctx)
	if err != nil {
		fp.Info.HealthDescription = err.Error()
		return fp
	}
	fp.Info.Healthy = true
	fp.Info.HealthDescription = "containerd " + version + ", " + rc.version
	if !rc.seccomp {
		fp.Info.HealthDescription += "; warning: runc was built without seccomp, so system calls of containers are " +
			"not filtered"
	}
	d.appArmor.describe(d.ctx, &fp) // loading the profile may take longer than ctx allows
	for k, v := range map[string]string{
		"driver.containerd":             "1",
		"driver.containerd.version":     version,
		"driver.containerd.snapshotter": s.snapshotter,
		"driver.containerd.embedded":    strconv.FormatBool(s.embedded),
		"driver.docker":                 "1",
		"driver.docker.os_type":         "linux",
		"driver.docker.runtimes":        "runc",
		"driver.docker.version":         dockerVersion(version),
	} {
		fp.Attributes[k] = v
	}
	if arches := emulatedArchitectures(binfmtDir); len(arches) > 0 {
		fp.Attributes[taskconfig.EmulatedAttribute] = strings.Join(arches, ",")
	}
	maps.Copy(fp.Attributes, d.cfg.Policy.attributes())
	return fp
}

// queryVersion returns the daemon's version. It is not cached, because the daemon may have been upgraded. If the
// built-in daemon exits during the request, for example because the watchdog restarts it, the request is retried.
func (d *Driver) queryVersion(ctx context.Context) (*session, string, error) {
	for try := 1; ; try++ {
		s, ctx, err := d.session(ctx)
		if err != nil {
			return nil, "", err
		}
		ctx, cancel := context.WithTimeout(ctx, fingerprintTimeout)
		v, err := s.Version(ctx)
		retry := err != nil && s.embedded && try < versionAttempts && pause.For(ctx, versionRetryDelay) == nil
		cancel()
		if !retry {
			return s, cleanVersion(v.Version), images.WrapDaemonError(err, "get version of containerd at %s", s.address)
		}
	}
}

// cleanVersion turns "v2.4.2+unknown" and Debian's "1.6.20~ds1" into what version constraints can compare.
func cleanVersion(v string) string {
	v = strings.TrimPrefix(v, "v")
	if i := strings.IndexAny(v, "~+"); i >= 0 {
		return v[:i]
	}
	return v
}

// dockerVersion returns the Docker Engine release that shipped with a containerd version. Existing job files have
// constraints on Docker's version, which containerd's version numbers would fail.
func dockerVersion(containerd string) string {
	switch major, rest, _ := strings.Cut(containerd, "."); {
	case major == "1" && strings.HasPrefix(rest, "7."):
		return "27.5.1"
	case major == "1":
		return "24.0.9"
	}
	return "29.0.0"
}

// runcInfo is the parsed output of runc --version.
type runcInfo struct {
	version string // "runc 1.1.5"
	seccomp bool
	err     error
	// installed is set with err if runc is present, is named in the configuration, or has worked earlier.
	installed bool
}

// runcCache caches runcInfo until the binary changes, as when the host's packages are upgraded while the agent runs.
type runcCache struct {
	mu   sync.Mutex
	file string // path, size and modification time
	info runcInfo
}

// runc returns information about the runtime that the daemon would use.
func (d *Driver) runc(ctx context.Context) runcInfo {
	d.runcs.mu.Lock()
	defer d.runcs.mu.Unlock()
	path, err := d.findRunc()
	if err != nil {
		return runcInfo{err: err, installed: d.runcs.file != ""}
	}
	fi, err := os.Stat(path)
	if err != nil {
		return runcInfo{err: fmt.Errorf("find runc: %w", err), installed: true}
	}
	file := fmt.Sprint(path, fi.Size(), fi.ModTime())
	if d.runcs.file == file {
		return d.runcs.info
	}
	ctx, cancel := context.WithTimeout(ctx, fingerprintTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return runcInfo{err: fmt.Errorf("run %s --version: %w", path, err), installed: true}
	}
	info := parseRunc(string(out))
	if info.err == nil {
		d.runcs.file, d.runcs.info = file, info
	}
	info.installed = true
	return info
}

// parseRunc parses a line such as "runc version 1.1.5+ds1", and the libseccomp line if there is one. crun lists its
// features on one line instead.
func parseRunc(out string) runcInfo {
	var info runcInfo
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		switch {
		case len(f) == 3 && f[1] == "version":
			info.version = f[0] + " " + strings.Split(f[2], "+")[0]
		case len(f) > 0 && (f[0] == "libseccomp:" || strings.Contains(line, "+SECCOMP")):
			info.seccomp = true
		}
	}
	if info.version == "" {
		info.err = fmt.Errorf("read runc's version: unexpected output %q", strings.TrimSpace(out))
	}
	return info
}

func (d *Driver) findRunc() (string, error) {
	if d.cfg.RuncPath != "" {
		return d.cfg.RuncPath, nil
	}
	if path := findProgram("runc"); path != "" {
		return path, nil
	}
	return "", errors.New("runc is not installed: install the runc package to run containers")
}

// findProgram searches PATH and the system directories, which PATH may lack. It returns "" if there is no such program.
func findProgram(name string) string {
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		path := filepath.Join(dir, name)
		if fi, err := os.Stat(path); err == nil && fi.Mode().IsRegular() && fi.Mode()&0o111 != 0 {
			return path
		}
	}
	return ""
}
