// Package early runs the helper processes that exist once per task, before the rest of the binary is initialized.
//
// Initializing all packages allocates megabytes that a process never frees: protocol buffer registries, regular
// expressions and the tables of dependencies. Go initializes a package as soon as its imports are initialized, in the
// order of import paths, so the init function of a package with few imports runs before most of that work. If the
// arguments select a helper, the function runs it and exits, and main is never called.
//
// TestInitProcessStartsEarly in e2e checks the order in the real binary.
package early
