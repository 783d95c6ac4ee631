// Policy editors and pickers.
