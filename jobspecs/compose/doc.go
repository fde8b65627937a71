// Package compose converts the Compose files of a project to a job file, and reports what it could not convert.
//
// The files are loaded with the Compose project's own library, so merging, extends, include, profiles and variables
// work as in Compose. Only local files are read.
//
// Input.load reads the project, grouping.go assigns services to groups, and group.go and task.go write them. Networks,
// ports, volumes, pool volumes, files, checks and placement each have their own file. fields.txt states for every key
// whether it is converted, reported or refused.
//
// Loading replaces passwords with placeholders. They become input variables of the job file or, with Input.Apply,
// references to cluster variables. All values that SOPS has encrypted count as passwords (encrypted.go).
package compose
