package agent

import (
	"context"
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/state"
)

// parseFile parses a job file submitted through the API. If the job is nil, the notes are errors.
func parseFile(ctx context.Context, source, variables string) (*state.Job, []api.TextNote, error) {
	result, err := apart.Parse(ctx, apart.Order{Source: source, Variables: variables})
	if errors.Is(err, apart.ErrTooMuch) {
		return nil, nil, api.NewError(api.CodeInvalid, "simplify the file, or run it with `drover job run`",
			"the agent cannot parse the job file: %v", err)
	}
	if err != nil {
		return nil, nil, err
	}
	var notes []api.TextNote
	for _, d := range result.Diagnostics {
		if result.Job == nil && d.Severity != jobspecs.Error {
			continue
		}
		text := api.SourceText
		if d.File == apart.VariablesName {
			text = api.VariablesText
		}
		notes = append(notes, api.TextNote{Text: text, Line: d.Line, Column: d.Column, Width: max(1, d.Width),
			Message: d.Message, Detail: d.Detail})
	}
	return result.Job, notes, nil
}
