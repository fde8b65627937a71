package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	maxConfigBytes = 1 << 20 // per file
	maxConfigFiles = 100     // per directory
	maxConfigDepth = 64      // bracket nesting depth
)

// Sources lists where a configuration comes from. Later fields override earlier ones.
type Sources struct {
	Dev bool // start from Dev instead of Default
	// Files lists files and directories. The *.hcl and *.json files of a directory are read in name order.
	Files []string
	Env   func(name string) string // usually os.Getenv; nil disables it; empty values are ignored
	Flags []Flag                   // in command-line order
	Host  func() (string, error)   // returns the default node name; nil means os.Hostname
}

// Flag is a flag from the command line. Repeated values are joined if the key's IsList is true.
type Flag struct {
	Name  string // Key.Flag
	Value string
}

// Load reads a configuration. The error lists every problem in the files with its position and source line. The
// warnings name ignored settings and should be shown to the user. Load does not call Validate.
func Load(src Sources) (c Config, warnings []string, err error) {
	c = Default()
	if src.Dev {
		c = Dev()
	}
	files, err := configFiles(src.Files)
	if err != nil {
		return Config{}, nil, err
	}
	d := decoder{cfg: &c}
	for _, file := range files {
		data, err := readConfigFile(file)
		if err != nil {
			return Config{}, nil, err
		}
		d.file(file, data)
	}
	if err := d.err(); err != nil {
		return Config{}, nil, err
	}
	if err := errors.Join(c.readEnv(src.Env), c.readFlags(src.Flags)); err != nil {
		return Config{}, nil, err
	}
	if c.Name == "" {
		if src.Host == nil {
			src.Host = os.Hostname
		}
		if c.Name, err = src.Host(); err != nil {
			return Config{}, nil, fmt.Errorf("get the host name: %w; set name (--node)", err)
		}
	}
	return c, d.warnings, nil
}

func (c *Config) readEnv(env func(string) string) error {
	if env == nil {
		return nil
	}
	var errs []error
	for _, k := range Keys() {
		if k.Env == "" {
			continue
		}
		if text := env(k.Env); text != "" {
			if err := k.setText(c, text, k.Env); err != nil {
				errs = append(errs, fmt.Errorf("environment variable %s: %w", k.Env, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (c *Config) readFlags(flags []Flag) error {
	var errs []error
	texts := map[string][]string{}
	for _, f := range flags {
		texts[f.Name] = append(texts[f.Name], f.Value)
	}
	for _, k := range Keys() {
		text, ok := texts[k.Flag]
		if k.Flag == "" || !ok {
			continue
		}
		delete(texts, k.Flag)
		value := text[len(text)-1]
		if k.IsList() {
			value = strings.Join(text, ",")
		}
		if err := k.setText(c, value, "--"+k.Flag); err != nil {
			errs = append(errs, fmt.Errorf("flag --%s: %w", k.Flag, err))
		}
	}
	for name := range texts {
		errs = append(errs, fmt.Errorf("unknown flag --%s", name))
	}
	return errors.Join(errs...)
}

// configFiles expands the directories in paths to the configuration files that they contain.
func configFiles(paths []string) ([]string, error) {
	var files []string
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path) // sorted by name
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
			return e.IsDir() || strings.HasPrefix(e.Name(), ".") ||
				!slices.Contains([]string{".hcl", ".json"}, filepath.Ext(e.Name()))
		})
		if len(entries) > maxConfigFiles {
			return nil, fmt.Errorf("read configuration: %s contains %d files; the limit is %d", path, len(entries),
				maxConfigFiles)
		}
		for _, e := range entries {
			files = append(files, filepath.Join(path, e.Name()))
		}
	}
	return files, nil
}

// readConfigFile reads a file and enforces the size and nesting limits.
func readConfigFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read configuration %s: %w", path, err)
	}
	if len(data) > maxConfigBytes {
		return nil, fmt.Errorf("read configuration %s: larger than %d bytes", path, maxConfigBytes)
	}
	depth, deepest := 0, 0
	for _, b := range data {
		switch b {
		case '{', '[', '(':
			depth++
			deepest = max(deepest, depth)
		case '}', ']', ')':
			depth--
		}
	}
	if deepest > maxConfigDepth { // the parser recurses on each level
		return nil, fmt.Errorf("read configuration %s: brackets are nested deeper than %d", path, maxConfigDepth)
	}
	return data, nil
}
