package jobspecs

import _ "embed" // for the example job

// ExampleName is the name that `drover job init` writes Example to.
const ExampleName = "hello.nomad.hcl"

//go:embed hello.nomad.hcl
var example string

// Example returns a starter job file that runs on a new agent without a registry.
func Example() []byte { return []byte(example) }
