package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// The commands below know nothing of regions. For --region '*', the command line runs again in each region, on a Screen
// that keeps what PrintList and Output.Print receive. The results are then printed as one.

// ExitPartial is the exit code of a list that lacks a region.
const ExitPartial = 2

// RepeatInAllRegions makes a command that writes accept --region '*'.
func (a *App) RepeatInAllRegions(cmd *cobra.Command) {
	a.onAllRegions(cmd, func(cmd *cobra.Command, _ []string) error {
		inputs := &sharedInputs{in: a.In}
		defer inputs.close()

		all := a.disconnected()
		all.inputs = inputs
		results, err := all.runInRegions(cmd.Context(), 0)
		if err != nil {
			a.Target = all.Target
			return err
		}

		if s := outputOf(cmd); s.MachineReadable() {
			err = printItems(a.Out, s, results)
		} else {
			writeTexts(a.Out, results)
		}
		return errors.Join(err, results.Finish(a))
	})
}

// ListInAllRegions makes a command accept --region '*' if it has at most maxArgs arguments, with which it prints a
// list. If the command already accepts '*', it handles more arguments itself.
func (a *App) ListInAllRegions(cmd *cobra.Command, maxArgs int) {
	own, handlesOthers := cmd.RunE, cmd.Annotations[annotationAllRegions] != ""
	a.onAllRegions(cmd, func(cmd *cobra.Command, args []string) error {
		self, _ := cmd.Flags().GetBool("self") // false for a command without that flag
		switch {
		case len(args) > maxArgs && handlesOthers:
			return own(cmd, args)
		case len(args) > maxArgs, self:
			return a.oneRegionError("`" + cmd.CommandPath() + "` for a single object")
		}

		if watching, _ := cmd.Flags().GetBool("watch"); watching {
			return a.watchRegions(cmd)
		}
		return a.listRegions(cmd.Context(), cmd, a.Err)
	})
}

// onAllRegions makes cmd call run instead of its RunE if the user selects all regions.
func (a *App) onAllRegions(cmd *cobra.Command, run func(*cobra.Command, []string) error) {
	AcceptAllRegions(cmd)
	inOneRegion := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.AllRegions() {
			return run(cmd, args)
		}
		return inOneRegion(cmd, args)
	}
}

// runInRegions runs the current command line in each region.
func (a *App) runInRegions(ctx context.Context, silence time.Duration) (RegionResults[*printed], error) {
	screen, _ := a.Out.(*Screen)
	return EachRegion(ctx, a, silence, func(ctx context.Context, region *App) (*printed, error) {
		p := &printed{}
		region.Out = &Screen{Writer: region.Out, keep: p, absoluteTimes: screen != nil && screen.absoluteTimes}
		if a.inputs != nil {
			region.In = a.inputs.stdin()
		}

		again := *region
		again.prepared = region
		return p, a.Execute(ctx, &again)
	})
}

// listRegions prints the lists of all regions as one, and names the missing regions on errOut.
func (a *App) listRegions(ctx context.Context, cmd *cobra.Command, errOut io.Writer) error {
	results, err := a.runInRegions(ctx, RegionSilence)
	if err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}

	hasResult := func(r *RegionResult[*printed]) bool { return r.Value != nil && r.Value.done }
	if !slices.ContainsFunc(results, hasResult) {
		results.Report(errOut)
		return ExitCode(ExitFailure)
	}

	var code ExitCode
	for _, r := range results {
		switch {
		case cmd.Flags().NArg() > 0 && errors.Is(r.Err, api.ErrNotFound): // only other regions have that job
			r.Err, r.message = nil, ""
		case r.message != "":
			code = ExitPartial
		case r.Err != nil:
			code = max(code, ExitFailure)
		}
	}

	if err := printRegions(a.Out, cmd, results, code != ExitPartial); err != nil {
		return err
	}
	results.Report(errOut)
	if code == ExitPartial {
		fmt.Fprintln(errOut, "The output is incomplete.")
	}
	if code != 0 {
		return code
	}
	return nil
}

// watchRegions repeats listRegions until the command is interrupted. Missing regions are named below the table, so that
// they stay on the screen.
func (a *App) watchRegions(cmd *cobra.Command) error {
	var reported string
	r := &Query{App: a}
	return r.watch(cmd.Context(), wantsDocument(cmd), func(ctx context.Context) error {
		var problems lockedText
		if err := a.listRegions(ctx, cmd, &problems); err != nil && !isExitCode(err) {
			return err
		}

		text := problems.String()
		if !outputOf(cmd).MachineReadable() {
			fmt.Fprint(a.Out, text)
		} else if text != reported {
			fmt.Fprint(a.Err, text)
		}
		reported = text
		return nil
	})
}

// outputOf returns the format that the flags of cmd select.
func outputOf(cmd *cobra.Command) (s Output) {
	fs := cmd.Flags()
	s.JSON, _ = fs.GetBool("json") // false for a command without that flag
	for _, name := range []string{"output", "out", "template"} {
		if f := fs.Lookup(name); f != nil && f.Changed {
			if t, ok := f.Value.(*goTemplate); ok {
				s.template = *t
			} else {
				s.Format = Format(f.Value.String())
			}
		}
	}

	if quiet, _ := fs.GetBool("quiet"); quiet {
		s.Format = FormatName
	}
	return s
}
