#!/usr/bin/env ruby
# frozen_string_literal: true

# Reads one Ruby application's keys from 'henge bridge keys', so that the bridges move them. See docs/migrating.md.
require 'dalli'

option, start, *servers = ARGV
if option != '--keys' || servers.empty?
  warn <<~TEXT
    usage: read-each-key.rb --keys START HOST:PORT...

      --keys     the start of the application's keys, such as its namespace and a colon
      HOST:PORT  the application's server list, with the same names, weights and order
  TEXT
  exit 2
end

# The application's classes are not loaded here.
module Undecoded
  def self.load(value) = value
end

# Dalli hashes a key with its namespace, so this client has none.
Dalli.logger.level = Logger::FATAL
cache = Dalli::Client.new(servers, failover: false, socket_timeout: 5, serializer: Undecoded)
counts = Hash.new(0)
$stdin.binmode.each_line("\n") do |line|
  next unless line.start_with?(start.b)

  counts[cache.get(line.delete_suffix("\n")).nil? ? :missing : :read] += 1
rescue Dalli::UnmarshalError
  counts[:read] += 1
rescue Dalli::DalliError
  counts[:failed] += 1
end
puts "#{counts[:read]} read, #{counts[:missing]} missing, #{counts[:failed]} failed"
exit counts[:failed].zero?
