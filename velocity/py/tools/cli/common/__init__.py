"""Code that the commands share: options, settings, errors, input and output."""
