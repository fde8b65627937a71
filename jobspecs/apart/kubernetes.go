package apart

import (
	"context"
	"errors"
	"strings"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/state"
)

// ManifestRequest is a request to convert Kubernetes manifests.
type ManifestRequest struct {
	Source      string
	Namespace   string   // of the objects that have none
	Skip        []string // objects and fields to omit
	DefaultCaps []string // Linux capabilities that nodes allow by default
	Values      bool     // return the values of Secrets
}

// ManifestConversion is the result of converting manifests. Result is nil if and only if there are Errors. Unless the
// request asks for them, the values of Secrets do not leave the child process, and the items of variables are empty.
type ManifestConversion struct {
	Result *kubernetes.Result
	Errors kubernetes.Errors
}

// ConvertManifests converts Kubernetes manifests to job files in a child process.
func ConvertManifests(ctx context.Context, r ManifestRequest) (*ManifestConversion, error) {
	return runChild[ManifestConversion](ctx, request{Manifests: &r})
}

func (r *ManifestRequest) convert(check jobspecs.Check) (c ManifestConversion) {
	result, err := kubernetes.Convert(kubernetes.Input{
		Files:     []kubernetes.Source{{Name: "manifests", Text: []byte(r.Source)}},
		Namespace: r.Namespace, Skip: r.Skip, DefaultCaps: r.DefaultCaps,
		Parse: func(j kubernetes.Job) (*state.Job, error) {
			job, err := jobspecs.SubmissionParser(check)(&state.Submission{Source: string(j.HCL)})
			if err != nil {
				return nil, errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
			}
			return job, nil
		},
	})
	if errors.As(err, &c.Errors) {
		return c
	}
	if err != nil {
		return ManifestConversion{Errors: kubernetes.Errors{{Problem: err.Error()}}}
	}

	for _, v := range result.Variables {
		for name := range v.Items {
			if !r.Values {
				v.Items[name] = ""
			}
		}
	}
	return ManifestConversion{Result: result}
}
