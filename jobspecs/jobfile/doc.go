// Package jobfile writes the job file for a container, and changes single settings in an existing job file.
//
// A new job is a minimal file to which the settings are applied, so there is one code path for both. Edits keep the
// file's comments and other contents. The job is always the result of parsing the edited file, so the two agree.
//
// Some jobs have no file that can be edited: it is not stored, is JSON, or needs inputs that only its author has. Their
// image, count, resources and environment are changed in the job itself, and the result has no source.
//
// A deploy.SettingChange works for any job: it is made in the job and, if possible, in its file.
//
// The package does no I/O. Agents call it in the child process of jobspecs/apart, because it reads untrusted HCL.
package jobfile
