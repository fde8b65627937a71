// Package cli provides the code that all drover commands share: global flags, the connection to an agent, saved
// contexts, output formats, queries, shell completion and error reporting.
//
// A command prints to App.Out and App.Err, which escape control characters, and returns errors, which package main
// turns into exit codes. It is built from these parts:
//
//   - NewListCommand, App.RunDelete and CompleteList list, delete and complete plain objects.
//   - App.WithClient returns a RunE that receives an API client. Commands that contact no agent set AnnotationOffline.
//   - Output implements -o, --json and -t. PrintList prints a List, and Output.PrintNamed prints one object.
//   - Query implements --stale and --watch. Fetch, FetchOne, FetchAll and Find read through it.
//   - App.InRegion and EachRegion reach the other regions of a context's group. App.ListInAllRegions and
//     App.RepeatInAllRegions make an ordinary command accept --region '*'.
//   - WriteTable and WriteKeyValues print rows and fields.
//   - App.ByteStream passes logs and files to a pipe unchanged.
//   - App.ReadInput, App.Confirm and App.NewProgressReader read input, prompt the user and show progress.
//   - ShortID, Ago, Plural, Bytes and the other functions of humanize.go format values for people.
//
// TLSVerifier checks the certificates of agents against the CAs that ParseCertificates reads. Machine installs the
// Drover service and locates its files.
package cli
