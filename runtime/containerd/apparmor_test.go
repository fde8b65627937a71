package containerd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/contrib/apparmor"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// workingParser adds the profile on its input to the list of a simulated kernel.
const workingParser = `sed -n 's/^profile \([^ ]*\) .*/\1 (enforce)/p' >>"$(dirname "$0")/` + appArmorFS + `/profiles"`

// simulatedAppArmor returns an appArmor with a directory as its sysfs and a shell script as its parser. An empty script
// means that no parser is installed.
func simulatedAppArmor(t *testing.T, enabled, parser string) *appArmor {
	t.Helper()
	sys := t.TempDir()
	for name, text := range map[string]string{appArmorEnabledFile: enabled + "\n", "parser": "#!/bin/sh\n" + parser,
		appArmorFS + "/profiles": "mine (enforce)\ndrover-default-2 (enforce)\n"} {
		path := filepath.Join(sys, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755))
		if err != nil {
			t.Fatal(err)
		}
	}
	return &appArmor{sys: sys, findParser: func() (string, error) {
		if parser == "" {
			return "", errors.New("apparmor_parser is not installed")
		}
		return filepath.Join(sys, "parser"), nil
	}}
}

func TestAppArmorProfileInSpec(t *testing.T) {
	const refuses = "echo Permission denied; exit 243"
	for name, c := range map[string]struct {
		enabled, parser, config string
		profile, warning, err   string
		final                   bool
	}{
		"default":    {"Y", workingParser, ``, "drover-default", "", "", false},
		"disabled":   {"N", workingParser, ``, "", "", "", false},
		"privileged": {"Y", workingParser, `, "privileged": true`, "", "", "", false},
		"mounts":     {"Y", workingParser, `, "cap_add": ["sys_admin"]`, "", "", "", false},
		"host PIDs":  {"Y", workingParser, `, "pid_mode": "host"`, "", "", "", false},
		"net_admin":  {"Y", workingParser, `, "cap_add": ["net_admin"]`, "drover-default", "", "", false},
		"unconfined": {"Y", workingParser, `, "security_opt": ["apparmor:unconfined"]`, "", "", "", false},
		"no seccomp": {"Y", workingParser, `, "security_opt": ["seccomp=unconfined"]`, "drover-default", "", "", false},
		"named":      {"Y", "", `, "security_opt": ["apparmor=mine"]`, "mine", "", "", false},
		"named and privileged": {"Y", "", `, "privileged": true, "security_opt": ["apparmor=mine"]`,
			"mine", "", "", false},
		"last option wins": {"Y", "", `, "security_opt": ["apparmor=mine", "apparmor=unconfined"]`, "", "", "", false},
		"default by name": {"Y", workingParser, `, "security_opt": ["apparmor=drover-default"]`,
			"drover-default", "", "", false},
		"unknown name":   {"Y", "", `, "security_opt": ["apparmor=min"]`, "", "", "no such profile", true},
		"named disabled": {"N", "", `, "security_opt": ["apparmor=mine"]`, "", "", "is not enabled", true},
		"no parser":      {"Y", "", ``, "", "is not installed", "", false},
		"no parser, but required": {"Y", "", `, "security_opt": ["apparmor=drover-default"]`,
			"", "", "is not installed", true},
		"kernel rejects": {"Y", refuses, ``, "", "Permission denied", "", false},
		"parser killed":  {"Y", "kill -9 $$", ``, "", "", "did not run to completion", false},
	} {
		t.Run(name, func(t *testing.T) {
			o, err := taskconfig.Decode(parseConfig(t, `{"image": "x"`+c.config+"}"))
			if err != nil {
				t.Fatal(err)
			}
			profile, warning, err := simulatedAppArmor(t, c.enabled, c.parser).profileFor(t.Context(), o)
			if !errorHas(warning, c.warning) || !errorHas(err, c.err) ||
				errors.Is(err, runtime.ErrNotRetryable) != c.final {
				t.Fatalf("warning %v, error %v; want %q and %q", warning, err, c.warning, c.err)
			}
			s := &oci.Spec{Process: &specs.Process{}, Linux: &specs.Linux{}}
			err = oci.Compose(securityOpts(o, nodeEnv{appArmor: profile})...)(t.Context(), nil, &containers.Container{},
				s)
			if err != nil || s.Process.ApparmorProfile != c.profile {
				t.Errorf("profile %q, %v; want %q", s.Process.ApparmorProfile, err, c.profile)
			}
		})
	}
}

// errorHas reports whether err contains a text, or is nil if the text is empty.
func errorHas(err error, text string) bool {
	if err == nil {
		return text == ""
	}
	return text != "" && strings.Contains(err.Error(), text)
}

func TestAppArmorProfileIsLoadedWhenMissing(t *testing.T) {
	a := simulatedAppArmor(t, "Y", workingParser)
	list := filepath.Join(a.sys, appArmorFS, "profiles")
	for range 2 {
		if err := os.WriteFile(list, nil, 0o644); err != nil { // a reboot, or aa-teardown
			t.Fatal(err)
		}
		err := errors.Join(a.ensureDefault(t.Context()), a.ensureDefault(t.Context()))
		if got := read(t, list); err != nil || got != "drover-default (enforce)\n" {
			t.Fatalf("loaded %q, %v", got, err)
		}
	}
	remove := filepath.Join(a.sys, appArmorFS, ".remove")
	if err := errors.Join(os.WriteFile(remove, nil, 0o644), a.unloadDefault()); err != nil ||
		read(t, remove) != "drover-default" {
		t.Errorf("unloaded %q, %v", read(t, remove), err)
	}
}

func TestAppArmorFingerprint(t *testing.T) {
	for _, c := range []struct{ enabled, parser, attribute, description string }{
		{"Y", workingParser, "true", ""},
		{"N", "", "false", ""},
		{"Y", "", "false", "; warning: AppArmor is enabled, but containers run without a profile: apparmor_parser is " +
			"not installed"},
	} {
		fp := runtime.Fingerprint{Attributes: map[string]string{}}
		simulatedAppArmor(t, c.enabled, c.parser).describe(t.Context(), &fp)
		if fp.Attributes["driver.containerd.apparmor"] != c.attribute || fp.Info.HealthDescription != c.description {
			t.Errorf("%+v: got %+v", c, fp)
		}
	}
}

func TestDefaultProfileCompiles(t *testing.T) {
	parser, err := findParser()
	if err != nil {
		t.Skip(err)
	}
	text, err := apparmor.DumpDefaultProfile(defaultProfile)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), parser, "--replace", "--skip-cache", "--skip-kernel-load")
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
