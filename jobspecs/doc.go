// Package jobspecs parses a job file in HCL or JSON into a validated state.Job. The subpackages are:
//
//   - compose, kubernetes: convert Compose files and Kubernetes manifests to job files
//   - origin: the Kubernetes objects and the builds that a stored job was made from
//   - jobfile, projectnames: write and edit the job file of a container, and name the services of a Compose project
//   - taskconfig, jobcheck: decode the config blocks of tasks, and validate them before a job is scheduled
//   - routers: the Traefik routers and their guards in the tags of a service
//   - templates: the language of template blocks
//   - apart: parses untrusted input in a separate process
//   - hcltext, sops, traefikfile: read hand-written HCL, files that SOPS has encrypted, and Traefik's files
//
// The rows are in state/job*.go, the handlers apiserver/jobs.go and apiserver/submissions.go, and the commands in
// cmd/drover/internal/job and cmd/drover/internal/apply. The CLI calls Parse and submits the job as JSON, which the
// server reads with ParseJSON. Parsing has four stages:
//
//  1. The text is read into a tree of nodes (reader_hcl.go, reader_json.go). HCL's JSON syntax is first converted to an
//     HCL syntax tree (reader_hcljson.go).
//  2. Inheritance and defaults are applied (normalize.go).
//  3. The tree is converted to a state.Job by JSON names (build.go).
//  4. Job.Validate runs, and its errors are mapped back to source positions.
//
// The package implements the field table (fields.txt, see Fields), input variables, locals, functions and diagnostics.
// Values that only the node knows, such as "${attr.cpu.arch}", are kept as text. It never uses the network, and reads
// only the files that a job passes to a file function, which requires Inputs.BaseDir. Size and nesting are checked
// before parsing, and evaluation is metered, but only package apart limits wall time. All functions are safe for
// concurrent use.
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
//     it in state/namespace_host_access.go. Otherwise, list it in auth/hostaccess/testdata/harmless.txt.
//  7. Add it to the job generator (e2e/model/soak/jobgen/doc.go). If Compose or Kubernetes has an equivalent, convert
//     that in package compose or jobspecs/kubernetes.
//  8. Add a story to testdata, describe the attribute in the manual, and run go test ./jobspecs -rewrite, which also
//     generates the reference page.
//
// An option in a task's config block has no field or row. Add it to jobspecs/taskconfig, whose tests generate its
// reference page with -rewrite. The level and the filter apply to it too (see Task.fileFeature in package state), but
// TestJobFields cannot check that.
package jobspecs
