// Package config loads and validates an agent's configuration. Settings come from HCL or JSON files, the environment
// and flags, in increasing order of precedence.
//
// Keys lists every setting. The command line, the file decoder and the reference page are all derived from it.
//
// Load merges the Sources, and Validate checks the result. On a reload, Reload determines which changes a running agent
// can apply. The files nomad_*.go explain Nomad's unsupported keys, and convert a Nomad agent's configuration.
//
// Settings belong to one agent, so they have no rows or handlers. Their flags are in cmd/drover/internal/daemon. The
// package does not open the listeners or directories that the settings name. Package agent does that.
//
// # Adding a setting
//
//  1. Add a field to Config and, unless it is the zero value, its default to Default.
//  2. Add a row to Keys. A block with a label instead needs a decoder in labeledBlocks and a comparison in Reload.
//  3. If some values are invalid, add a check to Validate. Its message must not quote a secret.
//  4. If it can change without a restart, list it in reloadableKeys. The agent must then read the current configuration
//     on each use, or apply the change in agent/reload.go.
//  5. If Nomad has the key, remove it from nomad_keys.go, and check how nomad_translate.go converts it.
//  6. Run go test ./config -run ConfigurationPage -rewrite and, if it has a flag,
//     go test ./cmd/drover -run TestCLIReference -rewrite.
package config
