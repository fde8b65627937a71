package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sort"
	"strings"

	"github.com/drover-io/drover/internal/nearest"
)

// savedContext is a saved connection to a cluster.
type savedContext struct {
	Name      string `json:"-"` // of its file
	Address   string `json:"address,omitempty"`
	Token     string `json:"token,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Region    string `json:"region,omitempty"`
	Authority string `json:"authority,omitempty"` // the only CAs that are trusted, as PEM; "" for this machine's
	// ServerName is expected in the certificate instead of the host of Address.
	ServerName string `json:"tls_server_name,omitempty"`

	// What commands have learned from the cluster.
	Servers    []string `json:"servers,omitempty"`
	LastServer string   `json:"last_server,omitempty"` // is tried first
	ClusterID  string   `json:"cluster_id,omitempty"`
	ClusterCA  string   `json:"cluster_ca,omitempty"` // without Authority: trusted in addition to this machine's CAs
}

// contextName is what a context may be called: the name is that of a file.
var contextName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

const (
	// contextEnding is the extension of context files.
	contextEnding = ".json"
	// maxContextFile bounds a context's file, in bytes.
	maxContextFile = 2 * maxCAFile
)

// configDir is the user's configuration directory, "" if the environment names none.
func (a *app) configDir() string {
	if dir := a.getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "drover")
	}
	if home := a.getenv("HOME"); home != "" {
		return filepath.Join(home, ".config", "drover")
	}
	return ""
}

func (a *app) contextPath(name string) (string, error) {
	if !contextName.MatchString(name) {
		return "", fmt.Errorf("invalid context name %q: use up to 63 letters, digits, '.', '_' and '-'", name)
	}
	dir := a.configDir()
	if dir == "" {
		return "", errors.New("cannot locate contexts: neither HOME nor XDG_CONFIG_HOME is set")
	}
	return filepath.Join(dir, "contexts", name+contextEnding), nil
}

// contextNames are the saved contexts, in order.
func (a *app) contextNames() ([]string, error) {
	if a.configDir() == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(filepath.Join(a.configDir(), "contexts"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list contexts: %w", err)
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), contextEnding); ok && contextName.MatchString(name) {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	return names, nil
}

// readContext reads a context. If it does not exist, the error helps to find the right one.
func (a *app) readContext(name string) (savedContext, error) {
	path, err := a.contextPath(name)
	if err != nil {
		return savedContext{}, err
	}
	c := savedContext{Name: name}
	data, err := a.readInput(path, maxContextFile)
	if errors.Is(err, os.ErrNotExist) {
		return c, a.noContext(name)
	}
	if err != nil {
		return c, fmt.Errorf("read context %s: %w", name, err)
	}
	if err := json.Unmarshal(bytes.TrimPrefix(data, []byte(byteOrderMark)), &c); err != nil {
		return c, fmt.Errorf("read context %s: %s: %w; fix the file, or delete it with `drover context delete %s`",
			name, path, err, name)
	}
	return c, nil
}

func (a *app) noContext(name string) error {
	names, err := a.contextNames()
	if err != nil {
		return err
	}
	next := "`drover context list` lists them"
	switch near := nearest.Name(name, names); {
	case len(names) == 0:
		next = fmt.Sprintf("create it with `drover context set %s --address <URL>`", name)
	case near != "":
		next = "did you mean " + near + "?"
	}
	return fmt.Errorf("there is no context %q\n  %s", name, capital(next))
}

func (a *app) writeContext(c savedContext) error {
	path, err := a.contextPath(c.Name)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil { // a link into a directory of dotfiles stays one
		path = target
	}
	return replaceFile(path, append(data, '\n'))
}

// replaceFile replaces a private file atomically.
func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// currentContext is the context chosen by `context use`, "" for none.
func (a *app) currentContext() (string, error) {
	if a.configDir() == "" {
		return "", nil
	}
	data, err := a.readInput(filepath.Join(a.configDir(), "current-context"), maxContextFile)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read the current context: %w", err)
	}
	return strings.TrimSpace(strings.TrimPrefix(string(data), byteOrderMark)), nil
}

func (a *app) setCurrentContext(name string) error {
	path := filepath.Join(a.configDir(), "current-context")
	if name == "" {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	return replaceFile(path, []byte(name+"\n"))
}

// nameInUse is the context chosen by flag, environment or `context use`, "" for none.
func (a *app) nameInUse() (string, error) {
	if name := orElse(a.useContext, a.env("CONTEXT")); name != "" {
		return name, nil
	}
	return a.currentContext()
}

// contextInUse is the chosen context, or the zero value.
func (a *app) contextInUse() (savedContext, error) {
	name, err := a.nameInUse()
	if err != nil || name == "" {
		return savedContext{}, err
	}
	return a.readContext(name)
}
