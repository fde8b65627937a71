package errs

// First returns the first error that is not nil, or nil. Unlike [errors.Join], it yields a message of one line.
//
// cmp.Or does the same, but staticcheck v0.8 takes its result to be never nil and reports each nil check (SA4023).
func First(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
