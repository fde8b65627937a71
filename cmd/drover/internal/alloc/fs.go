package alloc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

// NewFSCommand returns the `alloc fs` command.
func NewFSCommand(a *cli.App) *cobra.Command {
	cmd := cli.SuggestFor(cli.NewGroupCommand("fs", "Browse the files of an allocation",
		"  drover alloc fs ls 8f3c\n  drover alloc fs cat hello alloc/logs/web.stdout",
		newFSList(a),
		newFSCat(a),
		newFSStat(a),
	), "files", "file", "dir")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := cli.RunGroup(cmd, args)
		if err == nil || errors.As(err, new(cli.MisspelledError)) {
			return err
		}
		return cli.ExitError{Err: fmt.Errorf("%w\n  Use `%s ls %s` to list files, or `%s cat %s` to print a file",
			err, cmd.CommandPath(), strings.Join(args, " "), cmd.CommandPath(),
			strings.Join(args, " ")), Code: cli.ExitUnknownCommand}
	}
	return cmd
}

// withListHint adds the command that lists an allocation's files to a not-found error.
func withListHint(err error, ref string) error {
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w\n  List the files with `%s`", err, wording.Command("alloc fs ls", "", ref))
	}
	return err
}

const pathsHelp = `Paths are relative to the allocation directory. alloc/ is shared by all tasks, and
<task>/local belongs to one task. /local and /tmp refer to the same directories as
inside a task. Secrets cannot be read.`

// fileArgs holds the flags that, together with the arguments, identify a file in an allocation.
type fileArgs struct {
	task string
	job  bool
}

func (f *fileArgs) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.task, "task", "",
		"`task` whose /local and /tmp to use, if the allocation has several tasks")
	cmd.Flags().BoolVar(&f.job, "job", false, cli.JobFlagUsage)
}

// resolve returns a client and the file request for a command's arguments.
func (f *fileArgs) resolve(ctx context.Context, a *cli.App, args []string) (*api.Client, api.FileRequest, error) {
	c, err := a.Client()
	if err != nil {
		return nil, api.FileRequest{}, err
	}
	x, err := a.ResolveAlloc(ctx, c, args[0], f.job)
	if err != nil {
		return nil, api.FileRequest{}, err
	}
	r := api.FileRequest{AllocID: x.ID, Task: f.task, Path: "/"}
	if len(args) > 1 {
		r.Path = args[1]
	}
	return c, r, nil
}

func newFSList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	var f fileArgs
	cmd := &cobra.Command{
		Use:     "ls <allocation|job> [path]",
		Short:   "List a directory in an allocation",
		Long:    "List a directory in an allocation.\n\n" + pathsHelp,
		Example: "  drover alloc fs ls 8f3c\n  drover alloc fs ls hello alloc/logs",
		Args:    cli.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, r, err := f.resolve(cmd.Context(), a, args)
			if err != nil {
				return err
			}
			files, err := c.ListFiles(cmd.Context(), r)
			if err != nil {
				return withListHint(err, args[0])
			}
			return cli.PrintList(a.Out, s, cli.List[api.FileInfo]{
				Items: files, Empty: "The directory is empty.", Columns: fileColumns(),
				Name: func(x api.FileInfo) string { return x.Name },
			})
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddFlags(cmd)
	f.addFlags(cmd)
	return cmd
}

func fileColumns() []cli.Column[api.FileInfo] {
	return []cli.Column[api.FileInfo]{
		{Header: "Mode", Cell: func(x api.FileInfo) string { return x.FileMode }},
		{Header: "Size", Cell: func(x api.FileInfo) string { return cli.Bytes(x.Size) }},
		{Header: "Modified", Cell: func(x api.FileInfo) string { return cli.Time(x.ModTime.UnixNano()) }},
		{Header: "Name", Cell: fileCell},
	}
}

func fileCell(x api.FileInfo) string {
	switch {
	case x.IsDir:
		return x.Name + "/"
	case x.Link != "":
		return x.Name + " -> " + x.Link
	}
	return x.Name
}

func newFSStat(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	var f fileArgs
	cmd := &cobra.Command{
		Use:     "stat <allocation|job> <path>",
		Short:   "Show information about a file in an allocation",
		Long:    "Show the size, mode and modification time of a file in an allocation.\n\n" + pathsHelp,
		Example: "  drover alloc fs stat hello alloc/logs/web.stdout",
		Args:    cli.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, r, err := f.resolve(cmd.Context(), a, args)
			if err != nil {
				return err
			}
			info, err := c.StatFile(cmd.Context(), r)
			if err != nil {
				return withListHint(err, args[0])
			}
			return s.PrintNamed(a.Out, info, info.Name, func(w io.Writer) error {
				return cli.WriteKeyValues(w,
					"Name", fileCell(info), "Mode", info.FileMode, "Size", cli.Bytes(info.Size),
					"Bytes", fmt.Sprint(info.Size), "Modified", cli.Time(info.ModTime.UnixNano()),
				)
			})
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddFlags(cmd)
	f.addFlags(cmd)
	return cmd
}

func newFSCat(a *cli.App) *cobra.Command {
	var f fileArgs
	var o catOptions
	cmd := &cobra.Command{
		Use:   "cat <allocation|job> <path>",
		Short: "Print a file in an allocation",
		Long:  "Print all or part of a file in an allocation.\n\n" + pathsHelp,
		Example: `  drover alloc fs cat hello alloc/data/report.txt
  drover alloc fs cat -f -n 20 hello alloc/logs/web.stdout
  drover alloc fs cat --head -n 5 8f3c web/local/app.conf`,
		SuggestFor: []string{"tail", "head", "less", "read"},
		Args:       cli.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			c, r, err := f.resolve(cmd.Context(), a, args)
			if err != nil {
				return err
			}
			err = o.cat(cmd.Context(), c, r, a.ByteStream(a.Out))
			if cmd.Context().Err() != nil && o.follow {
				return nil // an interrupt is the normal way to stop following
			}
			return withListHint(err, args[0])
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	f.addFlags(cmd)
	fs := cmd.Flags()
	fs.BoolVarP(&o.follow, "follow", "f", false, "print data as it is appended to the file, until interrupted")
	fs.IntVarP(&o.lines, "lines", "n", 0, "print only the last `N` lines (default all)")
	fs.Int64VarP(&o.bytes, "bytes", "c", 0, "print only the last `N` bytes (default all)")
	fs.BoolVar(&o.head, "head", false, "apply -n or -c to the start of the file instead of the end")
	cmd.MarkFlagsMutuallyExclusive("lines", "bytes")
	cmd.MarkFlagsMutuallyExclusive("head", "follow")
	return cmd
}

// catOptions selects the part of a file to print.
type catOptions struct {
	follow, head bool
	lines        int
	bytes        int64
}

// tailBlock is the number of bytes read at a time when searching for the last lines of a file.
const tailBlock = 64 << 10

func (o catOptions) validate() error {
	switch {
	case o.lines < 0 || o.bytes < 0:
		return errors.New("--lines and --bytes must not be negative")
	case o.head && o.lines == 0 && o.bytes == 0:
		return errors.New("--head requires -n or -c")
	}
	return nil
}

// cat writes the selected part of the file to w.
func (o catOptions) cat(ctx context.Context, c *api.Client, r api.FileRequest, w io.Writer) error {
	info, err := c.StatFile(ctx, r)
	if err != nil {
		return err
	}
	if info.IsDir {
		return fmt.Errorf("%s is a directory; list it with `drover alloc fs ls`", r.Path)
	}
	from := int64(0)
	switch {
	case o.head && o.lines > 0:
		return copyFile(ctx, c, r, 0, 0, w, o.lines)
	case o.head:
		return copyFile(ctx, c, r, 0, o.bytes, w, 0)
	case o.lines > 0:
		if from, err = tailOffset(ctx, c, r, info.Size, o.lines); err != nil {
			return err
		}
	case o.bytes > 0:
		from = max(0, info.Size-o.bytes)
	}
	if !o.follow {
		return copyFile(ctx, c, r, from, 0, w, 0)
	}
	body, err := c.FollowFile(ctx, r, info.Size-from)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read-only, so the error is irrelevant
	_, err = io.Copy(w, body)
	return err
}

// copyFile writes a file to w, starting at offset from. It stops after limit bytes or the given number of lines; 0
// means no limit.
func copyFile(ctx context.Context, c *api.Client, r api.FileRequest, from, limit int64, w io.Writer, lines int) error {
	body, err := c.ReadFile(ctx, r, from, limit)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read-only, so the error is irrelevant
	if lines == 0 {
		_, err = io.Copy(w, body)
		return err
	}
	in := bufio.NewReader(body)
	for range lines {
		line, err := in.ReadString('\n')
		if _, werr := io.WriteString(w, line); werr != nil {
			return werr
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tailOffset returns the offset at which the last n lines of a file begin.
func tailOffset(ctx context.Context, c *api.Client, r api.FileRequest, size int64, n int) (int64, error) {
	remaining := n
	for end := size; end > 0; {
		from := max(0, end-tailBlock)
		body, err := c.ReadFile(ctx, r, from, end-from)
		if err != nil {
			return 0, err
		}
		block, err := io.ReadAll(body)
		if err = errors.Join(err, body.Close()); err != nil {
			return 0, err
		}
		text := string(block)
		if end == size {
			text = strings.TrimSuffix(text, "\n") // the final newline does not start another line
		}
		for i := strings.LastIndexByte(text, '\n'); i >= 0; i = strings.LastIndexByte(text[:i], '\n') {
			remaining--
			if remaining == 0 {
				return from + int64(i) + 1, nil
			}
		}
		end = from
	}
	return 0, nil
}
