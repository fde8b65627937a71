package job

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// parseSensitive parses a job file, and records its sensitive input variables and the texts that reveal them.
func (f *FileOptions) parseSensitive(src jobspecs.Source, in jobspecs.Inputs) (*state.Job, jobspecs.Diagnostics) {
	values := map[string][]string{}
	in.Sensitive = func(name, value string) { values[name] = append(values[name], value) }
	job, diags := jobspecs.Parse(src, in)

	in.Sensitive = nil
	for name, texts := range values {
		f.sensitiveNames, f.sensitiveTexts = append(f.sensitiveNames, name), append(f.sensitiveTexts, texts...)

		// A function may have encoded the value. Another value shows which fields it reaches.
		trial := in
		trial.Vars = append(slices.Clip(in.Vars), name+"="+texts[0]+"0")
		if other, _ := jobspecs.Parse(src, trial); job != nil && other != nil {
			for _, d := range state.DiffJobs(job, other) {
				f.sensitiveTexts = append(f.sensitiveTexts, d.Old)
			}
		}
	}
	return job, diags
}

// hideSensitive removes both values of the settings that a sensitive input variable reaches.
func (f *FileOptions) hideSensitive(changes []deploy.Change) []deploy.Change {
	for i, c := range changes {
		reveals := func(text string) bool {
			encoded, _ := json.Marshal(text) // as in a list
			both := c.Old + "\n" + c.New
			inList := strings.Contains(both, string(encoded[1:len(encoded)-1]))
			return text != "" && (inList || strings.Contains(both, text))
		}
		if !slices.ContainsFunc(f.sensitiveTexts, reveals) {
			continue
		}

		for _, value := range []*string{&changes[i].Old, &changes[i].New} {
			if *value != "" {
				*value = "(sensitive)"
			}
		}
	}
	return changes
}

// quoteVar quotes the argument of --var. For a sensitive value, it requires a variable of the shell instead.
func (f *FileOptions) quoteVar(assignment string) string {
	name, _, _ := strings.Cut(assignment, "=")
	if !slices.Contains(f.sensitiveNames, name) {
		return cli.ShellQuote(assignment)
	}
	return name + `="${` + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + `:?}"`
}
