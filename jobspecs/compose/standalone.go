package compose

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/compose-spec/compose-go/v2/loader"
	"go.yaml.in/yaml/v3"
)

// noDir cannot be a directory, so the relative paths of a standalone file name nothing on this machine.
const noDir = "/dev/null"

// ConvertStandalone converts a Compose file that has no project directory and no environment, such as one that was
// pasted into the web UI. The result does not depend on this machine's files. The job gets the given name, unless the
// file sets one.
func ConvertStandalone(ctx context.Context, file Source, name string, defaultCaps []string) (*Result, error) {
	if name == "" || name != loader.NormalizeProjectName(name) {
		return nil, fmt.Errorf("invalid name %.100q: use lowercase letters, digits, hyphens and underscores", name)
	}
	if err := file.decode(); err != nil {
		return nil, err
	}

	dir := path.Join(noDir, name)
	in := Input{Files: []Source{file}, Dir: dir, JobDir: dir, DefaultCaps: defaultCaps}
	if err := file.check(); err != nil {
		return nil, err
	}
	if err := in.checkSelfContained(file); err != nil {
		return nil, err
	}
	return in.convert(ctx)
}

// standalone reports whether the input is that of ConvertStandalone.
func (in Input) standalone() bool { return path.Dir(in.Dir) == noDir }

// checkSelfContained returns an error if a file uses a key that makes the Compose library read another file.
func (in Input) checkSelfContained(file Source) error {
	needsFile := func(key string) error {
		return fmt.Errorf("%s: %s refers to another file; copy its contents into this one, or run `drover convert` "+
			"in the project's directory", file.Name, key)
	}
	for documents := yaml.NewDecoder(bytes.NewReader(file.Text)); ; {
		var doc struct {
			Include  any
			Services map[string]map[string]any
		}
		if err := documents.Decode(&doc); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return in.explain(fmt.Errorf("failed to parse %s: %w", file.Name, err))
		}
		if doc.Include != nil {
			return needsFile("include")
		}
		for _, name := range sorted(doc.Services) {
			if key := fileKey(doc.Services[name]); key != "" {
				return needsFile(name + "." + key)
			}
		}
	}
}

// fileKey returns the first key of a service that refers to a file, or "".
func fileKey(service map[string]any) string {
	for _, key := range []string{"env_file", "label_file"} {
		if service[key] != nil {
			return key
		}
	}
	switch extends := service["extends"].(type) {
	case nil, string:
		return ""
	case map[string]any:
		if extends["file"] == nil {
			return ""
		}
	}
	return "extends"
}
