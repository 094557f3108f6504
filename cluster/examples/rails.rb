# frozen_string_literal: true

# The Rails cache: ruby rails.rb. In an application, put the setting in config/environments/production.rb.
require 'rails'

class Shop < Rails::Application
  # This address needs no login. docs/clients.md has the lines for an application's gateway.
  config.cache_store = :mem_cache_store, ENV.fetch('MEMCACHE_SERVERS', 'localhost:11211'),
                       { socket_timeout: 2, down_retry_delay: 0.1 }
  config.eager_load = false
  config.logger = Logger.new($stderr, level: :warn)
end
Shop.initialize!

DATABASE = { 7 => 'tea' }

def product(id)
  # After expiry, the first reader recomputes the value. Other readers get the old value for up to ten seconds.
  Rails.cache.fetch("product:#{id}", expires_in: 5.minutes, race_condition_ttl: 10.seconds) do
    puts 'asking the database'
    DATABASE.fetch(id)
  end
end

def rename(id, name)
  DATABASE[id] = name
  Rails.cache.delete("product:#{id}")
end

puts product(7)
puts product(7)
rename(7, 'green tea')
puts product(7)

Rails.cache.write('offer', 'half price', expires_in: 1.second)
sleep 0.1 while Rails.cache.read('offer')
puts 'the offer is over'

# Counters must be stored raw, not as serialized Ruby objects.
Rails.cache.write('visitors', 0, raw: true, unless_exist: true)
2.times { puts "visitor #{Rails.cache.increment('visitors')}" }
