// Package config loads and validates an agent's configuration. Settings come from HCL or JSON files, the environment
// and flags, in increasing order of precedence.
//
// Keys lists every setting. The command line, the file decoder and the reference page are all derived from it. To add a
// setting, add a field to Config, a row to Keys and, if some values are invalid, a check to Validate.
//
// The package does not open the listeners or directories that the settings name. Package agent does that.
package config
