package jobspecs

import _ "embed" // for the example job

//go:embed hello.nomad.hcl
var example string

// Example returns a starter job file that runs on a new agent without a registry.
func Example() []byte { return []byte(example) }
