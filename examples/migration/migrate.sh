#!/bin/sh
# Runs the steps that the database lacks. The key "schema" has the number of the last one.
step() {
  number=$1
  shift
  has=$(redis-cli -e -h db get schema)
  if [ "${has:-0}" -lt "$number" ]; then
    redis-cli -e -h db "$@"
    redis-cli -e -h db set schema "$number"
  fi
}

step 1 hset settings currency EUR
step 2 sadd roles admin customer
