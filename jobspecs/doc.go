// Package jobspecs parses a job file in HCL or JSON into a validated state.Job.
//
// The package implements the field table (fields.txt, see Fields), input variables, locals, functions, inheritance,
// defaults, and diagnostics with source positions. It never uses the network, and reads only the files that a job
// passes to a file function, which requires Inputs.BaseDir. Its work is limited: size and nesting are checked before
// parsing, and evaluation is metered. Wall time is not limited, so untrusted input should be parsed in a separate
// process with package apart.
//
// Parsing has four stages:
//
//  1. The text is read into a tree of nodes (reader_hcl.go, reader_json.go). HCL's JSON syntax is first converted to an
//     HCL syntax tree (reader_hcljson.go).
//  2. Inheritance and defaults are applied (normalize.go).
//  3. The tree is converted to a state.Job by JSON names (build.go).
//  4. Job.Validate runs, and its errors are mapped back to source positions.
//
// Values that only the node knows are kept as text: "${attr.cpu.arch}", "${meta.rack}", "${NOMAD_PORT_http}". Package
// hcltext handles file encodings and recognizes the files of other programs.
//
// # Adding an attribute
//
//  1. Add the field at the end of its struct in package state, with omitempty, and to the end of the struct's line in
//     state/codec_pack_test.go. A job that omits the attribute must keep the zero value and its behavior.
//  2. Add a row to fields.txt, or change the status of the existing row to works. The JSON name is the name of the
//     field.
//  3. Require an unreleased feature level (state/feature/doc.go) for jobs that set it. Each level has a method like
//     Job.needsLevel5 in state/store_level.go, which the info methods of RegisterJob and ApplyJobs call.
//  4. Decide in state/job_compare.go what a change does to running allocations. Most fields of groups and tasks replace
//     them, unless restartFieldsOf clears the field. List the field, its level and its effect in jobFields in
//     state/job_fields_test.go.
//  5. If nodes read the field, keep the group off older agents, which would ignore it. Add a filter to package sched
//     that compares Node.Level with the field's level, and list it in agentFeatures in state/job_fields_test.go.
//  6. Implement it in package sched or runtime. For drivers, add it to runtime.TaskSpec in runtime/driver.go, set it in
//     runtime/spec.go, and handle it in runtime/containerd and runtime/exec. If it gives access to the host, restrict
//     it in state/namespace_host_access.go.
//  7. Add it to the job generator (e2e/model/soak/jobgen/doc.go). If Compose or Kubernetes has an equivalent, convert
//     that in package compose or jobspecs/kubernetes.
//  8. Add a story to testdata, describe the attribute in the manual, and run go test ./jobspecs -rewrite, which also
//     generates the reference page.
//
// An option in a task's config block has no field or row. Add it to jobspecs/taskconfig, whose tests generate its
// reference page with -rewrite, or to jobspecs/taskconfig. The level and the filter apply to it too (see
// Task.fileFeature in package state), but TestJobFields cannot check that.
//
// The row determines the HCL and JSON forms, conversion, units, range, allowed values, the default (also for batch
// jobs), "did you mean" suggestions, the reference page and `drover explain`. A new block is also a row, placed before
// its attributes, and its struct is a field of the enclosing struct. A single block that is allowed in both a job and a
// group, or in both a group and a task, is inherited attribute by attribute. Rules that involve several attributes
// belong in Job.Validate, whose errors name the field and so get a source position. Only constructs with several
// spellings, such as constraints, need code, which normalize.go calls. A setting that Nomad accepts but
// Job.Validate rejects is dropped with a warning in ineffective.go, or translated in container_options.go.
//
// All functions are safe for concurrent use. Calls share only the field table, which is read-only.
package jobspecs
