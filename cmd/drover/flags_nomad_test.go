package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestNomadFlags checks that Nomad's flags are accepted, and take a value exactly when they do in Nomad.
func TestNomadFlags(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	for line, flags := range map[string]string{
		"status": "address= region= namespace= token= no-color force-color ca-cert= ca-path= client-cert= " +
			"client-key= tls-server-name= tls-skip-verify",
		"job run": "check-index= detach eval-priority= json hcl2-strict output policy-override preserve-counts ui " +
			"preserve-resources consul-token= consul-namespace= vault-token= vault-namespace= var= var-file= verbose",
		"job plan": "diff json json-output t= hcl2-strict policy-override consul-token= consul-namespace= " +
			"vault-token= vault-namespace= var= var-file= verbose",
		"job validate":  "json hcl2-strict vault-token= vault-namespace= var= var-file=",
		"job stop":      "detach eval-priority= global no-shutdown-delay purge yes verbose",
		"job start":     "consul-token= vault-token= detach verbose",
		"job status":    "short evals all-allocs json t= ui verbose",
		"job scale":     "detach verbose",
		"job revert":    "consul-token= vault-token= detach verbose",
		"job history":   "p full json t= version= diff-version= diff-tag=",
		"job tag apply": "name= version= description=",
		"job tag unset": "name=",
		"job inspect":   "version= json t=",
		"job allocs":    "all json t= verbose",
		"job init":      "short",
		"job restart": "all-tasks batch-size= batch-wait= group= no-shutdown-delay on-error= reschedule task= " +
			"verbose yes",
		"alloc status":  "short stats verbose json t=",
		"alloc logs":    "stdout stderr f n= c= tail= task= job verbose",
		"alloc exec":    "job task= i t e=",
		"alloc restart": "all-tasks detach no-shutdown-delay task= verbose",
		"alloc signal":  "s= task= verbose",
		"alloc stop":    "detach no-shutdown-delay verbose",
		"node status":   "self stats allocs short verbose quiet json t= filter=",
	} {
		cmd := findCommand(root, strings.Fields(line))
		all := cli.AllFlags(root, cmd)
		for _, word := range strings.Fields(flags) {
			name, value := strings.CutSuffix(word, "=") // a trailing = marks a flag that takes a value
			f := cmd.Flags().Lookup(name)
			if f == nil {
				f = all.Lookup(name)
			}
			if f == nil && len(name) == 1 {
				f = all.ShorthandLookup(name)
			}
			if f == nil || value != (f.NoOptDefVal == "") {
				t.Errorf("%s -%s: %+v", line, word, f)
			}
		}
	}
}

// TestTwoMeaningsOfJSON checks that -json selects the format of a job file, as in Nomad, and --json the output format.
func TestTwoMeaningsOfJSON(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	for line, want := range map[string]string{
		"job run -json x.json":      "job run --json-input x.json",
		"run -json=true x.json":     "run --json-input=true x.json",
		"job run --json x.json":     "job run --json x.json",
		"job plan -json x.json":     "job plan --json-input x.json",
		"validate -json x.json":     "validate --json-input x.json",
		"job inspect -json web":     "job inspect --json web",
		"job status -json":          "job status --json",
		"job run -var -json x.json": "job run --var -json x.json",
	} {
		if got := cli.NormalizeArgs(root, strings.Fields(line)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: %s, want %s", line, strings.Join(got, " "), want)
		}
	}
}
