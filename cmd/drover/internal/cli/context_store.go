package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"sort"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/wording"
)

// SavedContext holds the saved settings for connecting to a cluster.
type SavedContext struct {
	Name      string `json:"-"` // taken from the file name
	Address   string `json:"address,omitempty"`
	Token     string `json:"token,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Region    string `json:"region,omitempty"`    // the cluster's region; its agents reject requests for any other
	Group     string `json:"group,omitempty"`     // shared with the contexts of the other regions
	Authority string `json:"authority,omitempty"` // PEM of the only trusted CAs; "" for the system's CAs
	// ServerName is expected in the certificate instead of the host of Address.
	ServerName string `json:"tls_server_name,omitempty"`

	// Invitation is set until Token has been redeemed, which the first request does.
	Invitation string `json:"invitation,omitempty"`
	// InvitationID identifies the login to several regions that created the context, so that it can be repeated.
	InvitationID string `json:"invitation_id,omitempty"`
	// Issuer is set if Token comes from single sign-on. Signing in again replaces it.
	Issuer string `json:"issuer,omitempty"`
	// Renewal is used in a group.
	Renewal renewal `json:"renewal,omitzero"`

	// The remaining fields are discovered from the cluster.
	Servers    []string `json:"servers,omitempty"`
	LastServer string   `json:"last_server,omitempty"` // tried first
	ClusterID  string   `json:"cluster_id,omitempty"`
	ClusterCA  string   `json:"cluster_ca,omitempty"` // if Authority is empty, trusted in addition to the system's CAs
}

// contextNamePattern matches valid context names, which are used as file names.
var contextNamePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
})

const (
	// contextExt is the extension of context files.
	contextExt = ".json"
	// MaxContextFileSize limits the size of a context file, in bytes.
	MaxContextFileSize = 2 * maxCAFileSize
)

// ConfigDir returns the user's configuration directory, or "" if the environment does not define one.
// After UseJobConfigDir, it returns that directory for the rest of the CI job.
func (a *App) ConfigDir() string {
	if dir := a.jobConfigDir(); dir != "" {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	if dir := a.Getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "drover")
	}

	if runtime.GOOS == "linux" {
		if home := a.Getenv("HOME"); home != "" {
			return filepath.Join(home, ".config", "drover")
		}
	} else if dir, err := os.UserConfigDir(); err == nil {
		return filepath.Join(dir, "drover")
	}
	return ""
}

// jobConfigDir returns a path that GitHub's runner deletes after each job, or "" on other machines.
func (a *App) jobConfigDir() string {
	if dir := a.Getenv("RUNNER_TEMP"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "drover-login")
	}
	return ""
}

// UseJobConfigDir keeps the contexts of a CI job from other jobs that share its home directory, where that is possible.
func (a *App) UseJobConfigDir() error {
	if dir := a.jobConfigDir(); dir != "" {
		return os.MkdirAll(dir, 0o700)
	}
	return nil
}

// ContextPath returns the path of the file that stores the named context.
func (a *App) ContextPath(name string) (string, error) {
	if !contextNamePattern().MatchString(name) {
		return "", fmt.Errorf("invalid context name %q: use up to 63 letters, digits, '.', '_' and '-'", name)
	}
	dir := a.ConfigDir()
	if dir == "" {
		return "", fmt.Errorf("cannot locate contexts: neither %s nor XDG_CONFIG_HOME is set", homeVariable)
	}
	return filepath.Join(dir, "contexts", name+contextExt), nil
}

// ContextNames returns the sorted names of the saved contexts.
func (a *App) ContextNames() ([]string, error) {
	if a.ConfigDir() == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(filepath.Join(a.ConfigDir(), "contexts"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list contexts: %w", err)
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), contextExt); ok && contextNamePattern().MatchString(name) {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	return names, nil
}

// Contexts returns all saved contexts, sorted by name.
func (a *App) Contexts() ([]SavedContext, error) {
	names, err := a.ContextNames()
	if err != nil {
		return nil, err
	}

	all := make([]SavedContext, len(names))
	for i, name := range names {
		if all[i], err = a.ReadContext(name); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// ReadContext loads the named context. If it does not exist, the error suggests alternatives.
func (a *App) ReadContext(name string) (SavedContext, error) {
	path, err := a.ContextPath(name)
	if err != nil {
		return SavedContext{}, err
	}
	c := SavedContext{Name: name}
	text, err := a.ReadText(path, MaxContextFileSize)
	if errors.Is(err, os.ErrNotExist) {
		return c, a.ContextNotFound(name)
	}
	if err != nil {
		return c, fmt.Errorf("read context %s: %w", name, err)
	}
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return c, fmt.Errorf("read context %s: %s: %w; fix the file, or delete it with `drover context delete %s`",
			name, path, err, name)
	}
	return c, nil
}

// ContextNotFound returns the error for a context that does not exist.
func (a *App) ContextNotFound(name string) error {
	names, err := a.ContextNames()
	if err != nil {
		return err
	}
	next := "list contexts with `drover context list`"
	switch near := wording.Nearest(name, names); {
	case len(names) == 0:
		next = fmt.Sprintf("create it with `drover context set %s --address <URL>`", name)
	case near != "":
		next = "did you mean " + near + "?"
	}
	return fmt.Errorf("context %q does not exist\n  %s", name, UpperFirst(next))
}

// WriteContext saves a context.
func (a *App) WriteContext(c SavedContext) error {
	path, err := a.ContextPath(c.Name)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	// preserve a symlink, such as one into a dotfiles directory
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return WritePrivateFile(path, append(data, '\n'))
}

// WritePrivateFile atomically replaces a file that only its owner may read.
func WritePrivateFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, data, atomicfile.Options{Sync: true, Concurrent: true})
}

// CurrentContext returns the name set by `context use`, or "" if there is none.
func (a *App) CurrentContext() (string, error) {
	if a.ConfigDir() == "" {
		return "", nil
	}
	text, err := a.ReadText(filepath.Join(a.ConfigDir(), "current-context"), MaxContextFileSize)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read the current context: %w", err)
	}
	return strings.TrimSpace(text), nil
}

// SetCurrentContext sets the name that CurrentContext returns.
func (a *App) SetCurrentContext(name string) error {
	path := filepath.Join(a.ConfigDir(), "current-context")
	if name == "" {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	return WritePrivateFile(path, []byte(name+"\n"))
}

// ActiveContextName returns the context selected by a flag, the environment or `context use`, or "" if there is
// none.
func (a *App) ActiveContextName() (string, error) {
	if name := cmp.Or(a.contextName, a.Env("CONTEXT")); name != "" {
		return name, nil
	}
	return a.CurrentContext()
}

// ActiveContext loads the selected context. It returns the zero value if there is none.
func (a *App) ActiveContext() (SavedContext, error) {
	name, err := a.ActiveContextName()
	if err != nil || name == "" {
		return SavedContext{}, err
	}
	return a.ReadContext(name)
}
