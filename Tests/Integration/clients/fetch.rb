# frozen_string_literal: true

# fetch.py for Rails.cache.fetch. The threads of one address share a store. By default that has one connection in Rails
# 6.1, and a pool of five in newer versions.
require 'socket'
require 'active_support'
require 'active_support/cache'
require 'active_support/cache/mem_cache_store'
require 'active_support/notifications'

library, port, count = ARGV
options = library == 'rails-pool' ? { pool_size: 5, pool_timeout: 5 } : {}
stores = Hash.new do |all, address|
  all[address] = ActiveSupport::Cache.lookup_store(:mem_cache_store, *address.split(','), options.dup)
end
starting = Mutex.new
Thread.abort_on_exception = true

threads = Array.new(Integer(count)) do
  Thread.new do
    test = TCPSocket.new('127.0.0.1', Integer(port))
    address = test.gets.strip
    cache = starting.synchronize { stores[address] }
    while (line = test.gets)
      verb, key, row = line.split
      if verb == 'fetch'
        value = cache.fetch(key) do
          test.write("query\n")
          test.gets.strip
        end
        test.write("value #{value}\n")
      elsif verb == 'set'
        test.write(cache.write(key, row) ? "stored\n" : "error not stored\n")
      else
        cache.delete(key)
        test.write("deleted\n")
      end
    end
  end
end
threads.each(&:join)
