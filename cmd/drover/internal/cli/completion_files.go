package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Shells returns the shells for which completion is supported.
func Shells() []string { return []string{"bash", "zsh", "fish"} }

// CompletionPath returns where the completion script for shell is installed.
func (a *App) CompletionPath(shell string) (string, error) {
	home := a.Getenv("HOME")
	if home == "" {
		return "", errors.New("HOME is not set; print the script with `drover completion " + shell + "` instead")
	}
	dir := func(variable, fallback string) string {
		if d := a.Getenv(variable); filepath.IsAbs(d) {
			return d
		}
		return filepath.Join(home, fallback)
	}
	switch shell {
	case "bash":
		return filepath.Join(dir("XDG_DATA_HOME", ".local/share"), "bash-completion/completions/drover"), nil
	case "fish":
		return filepath.Join(dir("XDG_CONFIG_HOME", ".config"), "fish/completions/drover.fish"), nil
	}
	return filepath.Join(a.ConfigDir(), "completion.zsh"), nil
}

// RemoveCompletion uninstalls the completion script for shell at path.
func (a *App) RemoveCompletion(shell, path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if shell == "zsh" {
		if err := EditLines(filepath.Join(a.Getenv("HOME"), ".zshrc"), StripCompletionLines); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(a.Out, "Removed %s.\n", path)
	return err
}

// StripCompletionLines returns the lines of a shell startup file without those that load the completion script.
// The marker comment must not change, because it is in the files of existing installations.
func StripCompletionLines(lines []string) []string {
	var out []string
	for _, l := range lines {
		if !strings.HasSuffix(l, "# drover completion") {
			out = append(out, l)
		}
	}
	return out
}

// EditLines edits a file in the user's home directory and preserves its mode. A missing file is treated as empty.
func EditLines(path string, edit func([]string) []string) error {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	var lines []string
	if text := strings.TrimSuffix(string(data), "\n"); text != "" {
		lines = strings.Split(text, "\n")
	}
	out := strings.Join(edit(lines), "\n")
	if out != "" {
		out += "\n"
	}
	if out == string(data) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(out)
	return errors.Join(err, f.Close())
}
