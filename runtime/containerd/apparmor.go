package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/contrib/apparmor"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

const (
	defaultProfile = "drover-default"
	parserTimeout  = time.Minute

	appArmorEnabledFile = "module/apparmor/parameters/enabled"
	appArmorFS          = "kernel/security/apparmor"
)

var errNoAppArmor = errors.New("AppArmor is not enabled on this node")

// appArmor manages the node's AppArmor profiles. It caches nothing, because a profile can be unloaded at any time.
type appArmor struct {
	sys        string // where sysfs is mounted
	findParser func() (string, error)
	loading    sync.Mutex
}

func hostAppArmor() *appArmor { return &appArmor{sys: "/sys", findParser: findParser} }

func findParser() (string, error) {
	if path := findProgram("apparmor_parser"); path != "" {
		return path, nil
	}
	return "", errors.New("apparmor_parser is not installed; install the apparmor package")
}

// loaded reports whether the kernel has a profile.
func (a *appArmor) loaded(profile string) (bool, error) {
	if on, err := os.ReadFile(filepath.Join(a.sys, appArmorEnabledFile)); err != nil ||
		!strings.HasPrefix(string(on), "Y") {
		return false, errNoAppArmor
	}
	list, err := os.ReadFile(filepath.Join(a.sys, appArmorFS, "profiles"))
	if err != nil {
		return false, fmt.Errorf("list AppArmor profiles: %w", err)
	}
	for line := range strings.Lines(string(list)) {
		if name, _, _ := strings.Cut(line, " ("); name == profile {
			return true, nil
		}
	}
	return false, nil
}

// ensureDefault loads the default profile unless the kernel has it. The text is containerd's. Its loader is not used,
// because that has no timeout and looks for the parser only in PATH.
func (a *appArmor) ensureDefault(ctx context.Context) error {
	a.loading.Lock()
	defer a.loading.Unlock()
	if ok, err := a.loaded(defaultProfile); ok || err != nil {
		return err
	}
	parser, err := a.findParser()
	if err != nil {
		return err
	}
	text, err := apparmor.DumpDefaultProfile(defaultProfile)
	if err != nil {
		return fmt.Errorf("generate the profile %s: %w", defaultProfile, err)
	}
	ctx, cancel := context.WithTimeout(ctx, parserTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, parser, "--replace", "--skip-cache")
	cmd.Stdin = strings.NewReader(text)
	out, err := cmd.CombinedOutput()
	if err != nil && (cmd.ProcessState == nil || !cmd.ProcessState.Exited()) {
		return fmt.Errorf("load the profile %s: %w: %w", defaultProfile, errParserInterrupted, err)
	}
	if err != nil {
		return fmt.Errorf("load the profile %s: %w: %s", defaultProfile, err,
			strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}

// errParserInterrupted marks a transient failure, such as a timeout.
var errParserInterrupted = errors.New("apparmor_parser did not run to completion")

// profileFor returns the profile of a container, "" for none. If AppArmor is enabled but the node cannot load the
// default profile, the container runs without one, and warning gives the reason.
func (a *appArmor) profileFor(ctx context.Context, o taskconfig.Options) (profile string, warning, err error) {
	if name := o.Security.AppArmor; name != "" {
		if err := a.require(ctx, name); err != nil {
			return "", nil, fmt.Errorf("config.security_opt: apparmor=%s: %w", name, err)
		}
		return name, nil, nil
	}
	if o.Security.NoAppArmor || o.ExceedsDefaultProfile() {
		return "", nil, nil
	}
	switch err := a.ensureDefault(ctx); {
	case err == nil:
		return defaultProfile, nil, nil
	case errors.Is(err, errNoAppArmor):
		return "", nil, nil
	case errors.Is(err, errParserInterrupted):
		return "", nil, err
	default:
		return "", err, nil
	}
}

// require checks that a profile named by a job is available.
func (a *appArmor) require(ctx context.Context, profile string) error {
	var err error
	if profile == defaultProfile {
		err = a.ensureDefault(ctx)
	} else if ok, listErr := a.loaded(profile); listErr != nil {
		err = listErr
	} else if !ok {
		err = errors.New("no such profile is loaded on this node")
	}
	if err == nil || errors.Is(err, errParserInterrupted) {
		return err
	}
	return fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
}

// describe adds to a fingerprint whether new containers get the default profile.
func (a *appArmor) describe(ctx context.Context, fp *runtime.Fingerprint) {
	err := a.ensureDefault(ctx)
	fp.Attributes["driver.containerd.apparmor"] = fmt.Sprint(err == nil)
	if err != nil && !errors.Is(err, errNoAppArmor) {
		fp.Info.HealthDescription += "; warning: AppArmor is enabled, but containers run without a profile: " +
			err.Error()
	}
}

// unloadDefault removes the default profile from the kernel.
func (a *appArmor) unloadDefault() error {
	if ok, _ := a.loaded(defaultProfile); !ok { // without AppArmor there is nothing to remove
		return nil
	}
	return os.WriteFile(filepath.Join(a.sys, appArmorFS, ".remove"), []byte(defaultProfile), 0)
}
