package agent

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
)

// Clients read a job, change it and register it again, so the parser must ignore every field that the API adds.
func TestJobParserIgnoresDerivedFields(t *testing.T) {
	const job = `{"ID": "web", %s "TaskGroups": [{"Name": "web", "Tasks": [
		{"Name": "web", "Driver": "docker", "Config": {"image": "web:1"}}]}]}`
	want, diags := jobspecs.ParseJSON(fmt.Appendf(nil, job, ""))
	if want == nil {
		t.Fatal(diags)
	}

	values := map[reflect.Kind]string{
		reflect.String: `"text"`, reflect.Bool: "true", reflect.Slice: `[{"A": 1}]`, reflect.Struct: `{"A": 1}`,
		reflect.Pointer: `{"A": 1}`,
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[api.JobView]()) {
		if f.Anonymous || len(f.Index) > 1 { // state.Job and its fields
			continue
		}

		field := fmt.Sprintf("%q: %s,", f.Name, values[f.Type.Kind()])
		got, diags := jobspecs.ParseJSON(fmt.Appendf(nil, job, field))
		if len(diags) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is not ignored: %v", f.Name, diags)
		}
	}
}
