package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/runtime/containerd"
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
			Message: d.Message, Detail: d.Detail, Cause: d.Cause})
	}
	return result.Job, notes, nil
}

func (a *Agent) clusterLevel() int {
	if a.server != nil {
		return a.server.Store().Snapshot().Level()
	}
	return a.client.ClusterLevel()
}

// generateJob writes or changes a job file for the API.
func (a *Agent) generateJob(ctx context.Context, req *deploy.JobGenerateRequest) (*deploy.JobGenerateResponse, error) {
	req.Level = a.clusterLevel()
	result, problem, err := apart.Generate(ctx, req)
	if errors.Is(err, apart.ErrTooMuch) {
		return nil, api.NewError(api.CodeInvalid, "use `drover deploy`",
			"the agent cannot change the job file: %v", err)
	}
	if problem != "" {
		return nil, api.NewError(api.CodeInvalid, "", "%s", problem)
	}
	return result, err
}

// convertCompose converts a Compose file or manifests submitted through the API.
func (a *Agent) convertCompose(ctx context.Context, req *api.JobConvertRequest) (*api.JobConvertResponse, error) {
	if req.Manifests != "" {
		return convertManifests(ctx, req)
	}

	c, err := apart.Convert(ctx,
		apart.ComposeRequest{Source: req.Compose, Name: req.Name, DefaultCaps: containerd.DefaultCaps()})
	if errors.Is(err, apart.ErrTooMuch) {
		return nil, api.NewError(api.CodeInvalid, "simplify the file, or convert it with `drover convert`",
			"the agent cannot convert the Compose file: %v", err)
	}
	if err != nil {
		return nil, err
	}
	if c.Result == nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", c.Problem)
	}
	out := &api.JobConvertResponse{
		JobHCL: string(c.Result.Job), Name: c.Result.Name, AgentConfig: string(c.Result.Agent),
	}
	for _, n := range c.Result.Notes {
		out.Notes = append(out.Notes, api.ConversionNote{At: n.At, Text: n.Text, Commands: n.Run})
	}
	return out, nil
}

// convertManifests converts Kubernetes manifests submitted through the API.
func convertManifests(ctx context.Context, req *api.JobConvertRequest) (*api.JobConvertResponse, error) {
	c, err := apart.ConvertManifests(ctx, apart.ManifestRequest{Source: req.Manifests, Namespace: req.Namespace,
		Skip: strings.Fields(req.Skip), DefaultCaps: containerd.DefaultCaps(), Values: req.SecretValues})
	if errors.Is(err, apart.ErrTooMuch) {
		return nil, api.NewError(api.CodeInvalid, "run the manifests with `drover apply`",
			"the agent cannot convert the input: %v", err)
	}
	if err != nil {
		return nil, err
	}
	if c.Result == nil {
		return nil, manifestError(c.Errors)
	}

	out := &api.JobConvertResponse{AgentConfig: string(c.Result.Agent)}
	out.Manifests = (*api.ManifestSet)(&c.Result.Manifests)
	for _, j := range c.Result.Jobs {
		out.Jobs = append(out.Jobs, api.ConvertedJob{Namespace: j.Namespace, Name: j.Name, JobHCL: string(j.HCL)})
	}
	for _, v := range c.Result.Variables {
		secret := api.ConvertedSecret{Namespace: v.Namespace, Path: v.Path, Items: slices.Sorted(maps.Keys(v.Items))}
		if req.SecretValues {
			secret.Values = v.Items
		}
		out.Secrets = append(out.Secrets, secret)
	}
	for _, n := range c.Result.Notes {
		out.Notes = append(out.Notes, api.ConversionNote{At: n.At, Text: n.Text, Commands: n.Run})
	}
	return out, nil
}

// manifestError returns an API error with one note for each problem.
func manifestError(problems kubernetes.Errors) error {
	var notes []api.TextNote
	for _, p := range problems {
		parts := slices.DeleteFunc([]string{p.Object, p.Field, p.Problem}, func(s string) bool { return s == "" })
		notes = append(notes, api.TextNote{Text: api.ManifestsText, Line: max(1, p.Line), Column: 1, Width: 1,
			Message: strings.Join(parts, ": "), Detail: p.Remedy})
	}

	first := notes[0]
	err := api.NewError(api.CodeInvalid, first.Detail, "%s:%d: %s", first.Text, first.Line, first.Message)
	err.Notes = notes
	return err
}
