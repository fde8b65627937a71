package jobfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/hcltext"
)

// fmtOptions holds the flags of `fmt`.
type fmtOptions struct {
	check, list, write, recursive bool
}

// NewFmtCommand returns the `fmt` command.
func NewFmtCommand(a *cli.App) *cobra.Command {
	var o fmtOptions
	cmd := &cobra.Command{
		Use:   "fmt [path]...",
		Short: "Format job and configuration files",
		Long: `Format HCL files (*.hcl, *.nomad) in place. For a directory, the files in it are
formatted; the default is the current directory. If the path is "-", standard
input is formatted and written to standard output.

Exit codes:
  0  all files are formatted
  1  an error occurred, or --check found a file that is not formatted`,
		Example:     "  drover fmt\n  drover fmt --check --recursive jobs/\n  drover fmt - < hello.nomad.hcl",
		SuggestFor:  []string{"format"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 1000),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = []string{"."}
			}
			return o.run(a, args)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.check, "check", false, "do not modify files; exit with code 1 if a file is not formatted")
	fs.BoolVar(&o.list, "list", true, "print the names of changed files")
	fs.BoolVar(&o.write, "write", true, "overwrite the files; use --write=false to print the result instead")
	fs.BoolVarP(&o.recursive, "recursive", "R", false, "include subdirectories")
	return cmd
}

func (o fmtOptions) run(a *cli.App, paths []string) error {
	changed := 0
	var failed []error
	for _, path := range paths {
		files, err := o.files(path)
		if err != nil {
			return err
		}
		for _, file := range files {
			differs, err := o.formatFile(a, file)
			if err != nil {
				failed = append(failed, err)
			}
			if differs {
				changed++
			}
		}
	}
	switch {
	case len(failed) > 0:
		return errors.Join(failed...)
	case o.check && changed > 0:
		return cli.ExitCode(cli.ExitFailure)
	}
	return nil
}

// files returns the files to format for path, expanding a directory.
func (o fmtOptions) files(path string) ([]string, error) {
	if path == "-" {
		return []string{path}, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	var out []string
	err = filepath.WalkDir(path, func(p string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && p != path && (!o.recursive || strings.HasPrefix(d.Name(), ".")):
			return filepath.SkipDir
		case !d.IsDir() && (filepath.Ext(p) == ".hcl" || filepath.Ext(p) == ".nomad"):
			out = append(out, p)
		}
		return nil
	})
	return out, err
}

// format returns the original and the formatted content of a file, or of standard input if path is "-". The formatted
// content is UTF-8 and keeps the original line endings.
func (o fmtOptions) format(a *cli.App, path string) (data, out []byte, err error) {
	if data, err = a.ReadInput(path, jobspecs.MaxSource); err != nil {
		return nil, nil, err
	}
	f := hcltext.File{Name: path, Kind: "an HCL file"}
	if path == "-" {
		f.Name = "<stdin>"
	}
	text, diags := f.Decode(data)
	if !diags.HasErrors() {
		_, diags = f.Parse(text)
	}
	if diags.HasErrors() {
		d := diags[0]
		text := strings.TrimSuffix(cli.LowerFirst(d.Summary)+": "+d.Detail, ": ")
		return nil, nil, fmt.Errorf("format %s:%d:%d: %s", f.Name, d.Subject.Start.Line, d.Subject.Start.Column, text)
	}
	out = hclwrite.Format(text)
	if bytes.Contains(data, []byte("\r\n")) {
		out = bytes.ReplaceAll(out, []byte("\n"), []byte("\r\n"))
	}
	return data, out, nil
}

// formatFile formats a file and reports whether the result differs from the original.
func (o fmtOptions) formatFile(a *cli.App, path string) (bool, error) {
	data, out, err := o.format(a, path)
	if err != nil {
		return false, err
	}
	differs := !bytes.Equal(out, data)
	switch {
	case !o.check && (path == "-" || !o.write):
		_, err = a.ByteStream(a.Out).Write(out)
	case differs && o.list && path != "-":
		_, err = fmt.Fprintln(a.Out, path)
	}
	if err == nil && differs && !o.check && o.write && path != "-" {
		err = overwrite(path, out)
	}
	return differs, err
}

// overwrite replaces the content of a file. It preserves the file mode and follows symbolic links.
func overwrite(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
