#!/bin/sh
# Prints the seed of the tests: the first 32 bits of the commit's id, or 1 without a commit, as in an unpacked archive.
commit=$(git -C "$(dirname "$0")" rev-parse --quiet --verify HEAD 2>/dev/null) || commit=1
echo $((0x$(echo "$commit" | cut -c 1-8)))
