package job

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/jobspecs/sops"
)

const maxEnvFileBytes = 1 << 20

// readEnvFiles reads the values of --env-file. Until they are stored, the settings have a placeholder for their path.
func (o *deployOptions) readEnvFiles(a *cli.App) error {
	if len(o.envFiles) == 0 {
		return nil
	}

	var files []compose.Source
	for _, name := range o.envFiles {
		text, err := readEnvFile(a.In, name)
		if err == nil && len(sops.EnvCiphertexts(text)) > 0 {
			text, err = sops.UserKeys(a.Getenv).Decrypt(name, text)
		}
		if err != nil {
			return fmt.Errorf("--env-file: %w", err)
		}
		files = append(files, compose.Source{Name: name, Text: text})

		if o.build != nil && name != "-" && inBuildContext(o.build.Context, name) {
			fmt.Fprintf(a.Err, "Warning: the build can copy %s into the image, which is not secret. Add the file to "+
				".dockerignore.\n", name)
		}
	}

	values, warnings, err := compose.ReadEnv(files, os.Environ())
	if err != nil {
		return err
	}
	for _, w := range warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	o.envValues, o.Settings.EnvFile = values, new(deploy.EnvFilePrefix(o.Name)+"not-stored")
	return nil
}

func readEnvFile(in io.Reader, name string) ([]byte, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // read-only
		in = f
	}

	text, err := io.ReadAll(io.LimitReader(in, maxEnvFileBytes+1))
	if len(text) > maxEnvFileBytes {
		return nil, fmt.Errorf("%s is larger than %s", name, cli.Bytes(int64(maxEnvFileBytes)))
	}
	return text, err
}

// inBuildContext reports whether a file is below dir and not ignored.
func inBuildContext(dir, file string) bool {
	abs, _ := filepath.Abs(file) // "" is not below dir
	rel, err := filepath.Rel(dir, abs)
	if err != nil || !filepath.IsLocal(rel) {
		return false
	}

	text, err := os.ReadFile(filepath.Join(dir, ".dockerignore"))
	if err != nil {
		text, _ = os.ReadFile(filepath.Join(dir, ".containerignore")) // it is optional
	}

	// The builder reports invalid patterns. It reads no UTF-16, so the text is not decoded here either.
	patterns, _ := ignorefile.ReadAll(bytes.NewReader(text))
	ignored, _ := patternmatcher.MatchesOrParentMatches(rel, patterns)
	return !ignored
}

// checkEnvValues compares the values of --env-file with a draft of the job.
func (o *deployOptions) checkEnvValues(a *cli.App, draft *deploy.JobGenerateResponse) error {
	if len(o.envFiles) > 0 && len(o.envValues) == 0 {
		if o.Job != nil && jobfile.ReadsEnvFile(o.Job) { // as from a pipe whose writer has failed
			return fmt.Errorf("%s has no values, so job %q would lose its secrets\n  To remove them, use "+
				"--remove-env-file", strings.Join(o.envFiles, ", "), o.Name)
		}
		fmt.Fprintf(a.Err, "Warning: %s has no values.\n", strings.Join(o.envFiles, ", "))
		o.Settings.EnvFile = nil
	}

	env := draft.Job.Group(draft.Group).Task(draft.Task).Env
	for _, name := range cli.SortedKeys(o.envValues) {
		_, set := env[name]
		_, given := o.Settings.Env[name]
		if set && !given && !slices.Contains(o.Settings.Secrets, name) {
			fmt.Fprintf(a.Err, "Warning: the job sets %s itself, which overrides the env file. To use the file's "+
				"value, add --remove-env or --remove-secret %[1]s.\n", name)
		}
	}
	return nil
}

// storeEnvValues stores the values of --env-file where only the next version of the job reads them.
func (o *deployOptions) storeEnvValues(ctx context.Context, a *cli.App, c *api.Client) error {
	if len(o.envValues) == 0 {
		return nil
	}

	v, err := c.StoreEnvFile(ctx, o.Name, o.envValues, api.WriteOptions{Namespace: o.Namespace})
	if err != nil {
		return fmt.Errorf("the env file cannot be stored: %w", err)
	}
	o.Settings.EnvFile = &v.Path
	fmt.Fprintf(a.Out, "Stored %s from %s.\n", cli.Plural(len(o.envValues), "secret"),
		strings.Join(o.envFiles, ", "))
	return nil
}
