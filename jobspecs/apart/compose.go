package apart

import (
	"context"

	"github.com/drover-io/drover/jobspecs/compose"
)

// ComposeRequest is a request to convert a Compose file.
type ComposeRequest struct {
	Source      string
	Name        string   // of the job, unless the file sets one
	DefaultCaps []string // Linux capabilities that nodes allow by default
}

// Conversion is the result of converting a Compose file. Result is nil if and only if Problem is set.
type Conversion struct {
	Result  *compose.Result
	Problem string
}

// Convert converts a Compose file to a job file in a child process.
func Convert(ctx context.Context, r ComposeRequest) (*Conversion, error) {
	return runChild[Conversion](ctx, request{Compose: &r})
}

func (r *ComposeRequest) convert() Conversion {
	file := compose.Source{Name: "compose.yml", Text: []byte(r.Source)}
	result, err := compose.ConvertStandalone(context.Background(), file, r.Name, r.DefaultCaps)
	if err != nil {
		return Conversion{Problem: err.Error()}
	}
	return Conversion{Result: result}
}
