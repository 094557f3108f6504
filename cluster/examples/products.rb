# frozen_string_literal: true

# A cached query, an expiring item and a counter, with Dalli: ruby products.rb
require 'dalli'

# This address needs no login. docs/clients.md has the lines for an application's gateway.
CACHE = Dalli::Client.new(ENV.fetch('MEMCACHE_SERVERS', 'localhost:11211'), socket_timeout: 2, down_retry_delay: 0.1)

DATABASE = { 7 => 'tea' }

def product(id)
  CACHE.fetch("product:#{id}", 300) do
    puts 'asking the database'
    DATABASE.fetch(id)
  end
end

def rename(id, name)
  DATABASE[id] = name
  CACHE.delete("product:#{id}")
end

puts product(7)
puts product(7)
rename(7, 'green tea')
puts product(7)

CACHE.set('offer', 'half price', 1)
sleep 0.1 while CACHE.get('offer')
puts 'the offer is over'

# Creates the counter with the value 1 if it is missing.
2.times { puts "visitor #{CACHE.incr('visitors', 1, nil, 1)}" }
