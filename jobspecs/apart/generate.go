package apart

import (
	"context"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobfile"
)

type generated struct {
	Result  *deploy.JobGenerateResponse
	Problem string
}

// Generate writes or changes a job file in a child process. If the request is invalid, it returns the problem.
func Generate(
	ctx context.Context, r *deploy.JobGenerateRequest,
) (result *deploy.JobGenerateResponse, problem string, err error) {
	out, err := runChild[generated](ctx, request{Generate: r, Unpooled: r.Unpooled})
	if err != nil {
		return nil, "", err
	}
	return out.Result, out.Problem, nil
}

func generate(r *deploy.JobGenerateRequest, check jobspecs.Check) generated {
	result, err := jobfile.Generate(*r, jobspecs.SubmissionParser(check))
	if err != nil {
		return generated{Problem: err.Error()}
	}
	return generated{Result: result}
}
